package forward

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/route"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file delivers a platform worker's report when no cell can say where its leases have moved.
// A report names no tenants, so all cells are asked at once which of its jobs they have. Results,
// logs and checkpoints then go only to those cells, because the others may be in another
// jurisdiction. merge_orphans.go has the callers.

// probeToken is well formed, but belongs to no lease, because attempts are numbered from 1.
const probeToken = "0.0.1"

// leaseSearch is what one or more cells know about the leases of a report.
type leaseSearch struct {
	results map[int]*pb.OutcomeResult // by index, for the outcomes whose jobs were found
	// orders has the response to each extension whose job was found.
	orders map[leaseName]*pb.ReportResponse

	// With either error, a lease that was not found may still exist.
	errMoving, errCell error
}

func newLeaseSearch() *leaseSearch {
	return &leaseSearch{
		results: map[int]*pb.OutcomeResult{},
		orders:  map[leaseName]*pb.ReportResponse{},
	}
}

// leaseMessage is a message that names a lease.
type leaseMessage interface {
	GetJobId() string
	GetToken() string
}

func nameOf(m leaseMessage) leaseName { return leaseName{m.GetJobId(), m.GetToken()} }

// searchLeases delivers a report to the cells that have its jobs, except the first. It returns
// as soon as every lease is found, so that an unrelated cell that is down delays nothing.
func searchLeases(ctx context.Context, merge *mergeRequest, req *pb.ReportRequest) *leaseSearch {
	var asking sync.WaitGroup
	defer asking.Wait()

	// The call to a cell without a leader must give up first, so that its error names that cause.
	ctx, cancel := context.WithTimeout(ctx, merge.f.cfg.ParkMax+roundDelay)
	defer cancel()

	all, table := newLeaseSearch(), merge.f.cfg.Routes()
	if all.complete(req) {
		return all
	}

	cells := slices.DeleteFunc(slices.Clone(table.Cells()), func(c route.Cell) bool {
		return c.Phase == route.PhaseForming || c.Name == merge.firstCell
	})
	parts := make(chan *leaseSearch, len(cells))
	for _, c := range cells {
		// Each goroutine needs its own call. The original body stays accounted where it is.
		own := &call{method: merge.c.method, caller: merge.c.caller, header: merge.c.header}
		part := cellSearch{
			leaseSearch: newLeaseSearch(), table: table, cell: c.Name,
			merge: &mergeRequest{redirectState: merge.f.newRedirectState(own)},
		}
		asking.Go(func() {
			part.errCell = part.deliver(ctx, req)
			parts <- part.leaseSearch
		})
	}

	for range cells {
		all.add(<-parts)
		if all.complete(req) {
			all.errMoving, all.errCell = nil, nil
			break
		}
	}
	return all
}

func (s *leaseSearch) add(part *leaseSearch) {
	maps.Copy(s.results, part.results)
	maps.Copy(s.orders, part.orders)
	s.errMoving, s.errCell = cmp.Or(s.errMoving, part.errMoving), cmp.Or(s.errCell, part.errCell)
}

// complete reports whether every lease of the report was found.
func (s *leaseSearch) complete(req *pb.ReportRequest) bool {
	missing := func(x *pb.Extension) bool { return s.orders[nameOf(x)] == nil }
	return len(s.results) == len(req.GetOutcomes()) &&
		!slices.ContainsFunc(req.GetExtensions(), missing)
}

// addOrders adds the responses to the extensions that were found.
func (s *leaseSearch) addOrders(resp *pb.ReportResponse, extensions []*pb.Extension) {
	for _, x := range extensions {
		orders := s.orders[nameOf(x)]
		resp.Cancels = append(resp.Cancels, orders.GetCancels()...)
		resp.Recalls = append(resp.Recalls, orders.GetRecalls()...)
		resp.Yields = append(resp.Yields, orders.GetYields()...)
		resp.Starts = append(resp.Starts, orders.GetStarts()...)
		resp.Checkpoints = append(resp.Checkpoints, orders.GetCheckpoints()...)
	}
}

// cellSearch is one cell's part of a search.
type cellSearch struct {
	*leaseSearch
	merge *mergeRequest
	table *route.Table // from before the first call
	cell  cell.ID
}

// findJobs returns the IDs of the report's jobs that the cell serves. It changes nothing there: in
// response to a forwarded report, a cell cancels a wrong token only if it serves the job.
func (s cellSearch) findJobs(ctx context.Context, req *pb.ReportRequest) (map[string]bool, error) {
	var probes []*pb.Extension
	for _, o := range req.GetOutcomes() {
		probes = append(probes, &pb.Extension{JobId: o.GetJobId(), Token: probeToken})
	}
	for _, x := range req.GetExtensions() {
		probes = append(probes, &pb.Extension{JobId: x.GetJobId(), Token: probeToken})
	}

	resp, result, err := callCell[pb.ReportRequest, pb.ReportResponse](ctx, s.merge, s.cell,
		&pb.ReportRequest{Extensions: probes}, forwardedHeader())
	s.noteRedirect(result.redirect)

	served := map[string]bool{}
	for _, ref := range resp.GetCancels() {
		served[ref.GetJobId()] = confirmsForwarded(result)
	}
	return served, err
}

// deliver sends the cell its part of a report, and records the responses.
func (s cellSearch) deliver(ctx context.Context, req *pb.ReportRequest) error {
	served, err := s.findJobs(ctx, req)
	if err != nil || len(served) == 0 {
		return err
	}

	var positions []int
	part := &pb.ReportRequest{Session: req.GetSession()}
	for i, o := range req.GetOutcomes() {
		if served[o.GetJobId()] {
			positions = append(positions, i)
			part.Outcomes = append(part.Outcomes, o)
		}
	}
	for _, x := range req.GetExtensions() {
		if served[x.GetJobId()] {
			part.Extensions = append(part.Extensions, x)
		}
	}

	resp, result, err := callCell[pb.ReportRequest, pb.ReportResponse](ctx, s.merge, s.cell,
		part, forwardedHeader())
	switch {
	case err != nil:
		return err
	case len(resp.GetResults()) != len(positions):
		return fmt.Errorf("gateway: the cell responded for %d of %d outcomes",
			len(resp.GetResults()), len(positions))
	case len(result.redirect.Tenants) > 0:
		s.errMoving = rejectMoving(result.redirect.Tenants[0])
		return nil
	}

	for k, i := range positions {
		s.results[i] = resp.GetResults()[k]
	}
	s.orders = ordersByLease(resp, part.GetExtensions())
	return nil
}

// noteRedirect records that a tenant is being handed over. A redirect from a cell that is not the
// tenant's home only shows that a migration keeps a copy there.
func (s cellSearch) noteRedirect(redirect wire.Redirect) {
	for _, tenant := range redirect.Tenants {
		lane, _ := s.table.Lane(tenant)
		if homes := homesOf(lane); slices.Contains(homes[:], s.cell) {
			s.errMoving = rejectMoving(tenant)
		}
	}
}

// ordersByLease splits a response into one for each extension.
func ordersByLease(
	resp *pb.ReportResponse, extensions []*pb.Extension,
) map[leaseName]*pb.ReportResponse {
	cancels, recalls := byLease(resp.GetCancels()), byLease(resp.GetRecalls())
	yields, checkpoints := byLease(resp.GetYields()), byLease(resp.GetCheckpoints())
	starts := byLease(resp.GetStarts())

	orders := make(map[leaseName]*pb.ReportResponse, len(extensions))
	for _, x := range extensions {
		name := nameOf(x)
		orders[name] = &pb.ReportResponse{
			Cancels: cancels[name], Recalls: recalls[name], Yields: yields[name],
			Checkpoints: checkpoints[name], Starts: starts[name],
		}
	}
	return orders
}

// byLease returns a list of one message for each lease that the messages name.
func byLease[M leaseMessage](messages []M) map[leaseName][]M {
	named := make(map[leaseName][]M, len(messages))
	for _, m := range messages {
		named[nameOf(m)] = []M{m}
	}
	return named
}
