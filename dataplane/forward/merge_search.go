package forward

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/route"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file delivers a platform worker's report when no cell can say where its leases have moved.
// A report names no tenants, so all cells are asked at once. merge_orphans.go has the callers.

// leaseSearch is what one or more cells know about the leases of a report.
type leaseSearch struct {
	results map[int]*pb.OutcomeResult // by index, for the outcomes whose jobs were found
	invalid map[int]*pb.OutcomeResult // rejections that a cell without the job may send too
	// orders has the response to each extension whose job was found.
	orders map[leaseName]*pb.ReportResponse

	// With either error, a lease that was not found may still exist.
	errMoving, errCell error
}

func newLeaseSearch() *leaseSearch {
	return &leaseSearch{
		results: map[int]*pb.OutcomeResult{}, invalid: map[int]*pb.OutcomeResult{},
		orders: map[leaseName]*pb.ReportResponse{},
	}
}

// leaseMessage is a message that names a lease.
type leaseMessage interface {
	GetJobId() string
	GetToken() string
}

func nameOf(m leaseMessage) leaseName { return leaseName{m.GetJobId(), m.GetToken()} }

// searchLeases sends a report to all cells but the one that has responded already. It returns as
// soon as every lease is found, so that an unrelated cell that is down delays nothing.
func searchLeases(ctx context.Context, merge *mergeRequest, req *pb.ReportRequest) *leaseSearch {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, merge.f.cfg.ParkMax)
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
			part.errCell = part.ask(ctx, req.GetSession(), req.GetOutcomes(), req.GetExtensions())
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
	maps.Copy(s.invalid, part.invalid)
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

// ask sends the cell outcomes and extensions, and records those whose jobs it has.
func (s cellSearch) ask(
	ctx context.Context, session string, outcomes []*pb.Outcome, extensions []*pb.Extension,
) error {
	req := &pb.ReportRequest{Session: session, Outcomes: outcomes, Extensions: extensions}
	resp, result, err := callCell[pb.ReportRequest, pb.ReportResponse](ctx, s.merge, s.cell, req, nil)
	if err != nil {
		return err
	}
	if len(resp.GetResults()) != len(outcomes) {
		return fmt.Errorf("gateway: the cell responded for %d of %d outcomes",
			len(resp.GetResults()), len(outcomes))
	}
	s.noteResults(resp.GetResults())
	s.noteRedirect(result.redirect)

	// A cell cancels each lease that it neither extends nor redirects.
	var cancelled []*pb.Extension
	orders, redirected := ordersByLease(resp, extensions), len(result.redirect.Tenants) > 0
	for _, x := range extensions {
		switch name := nameOf(x); {
		case len(orders[name].GetCancels()) > 0:
			cancelled = append(cancelled, x)
		case !redirected:
			s.orders[name] = orders[name]
		case len(outcomes)+len(extensions) > 1: // a redirect does not say which leases it is for
			if err := s.ask(ctx, session, nil, []*pb.Extension{x}); err != nil {
				return err
			}
		}
	}
	return s.findRevoked(ctx, session, cancelled)
}

func (s cellSearch) noteResults(results []*pb.OutcomeResult) {
	for i, o := range results {
		switch why := o.GetRejection(); {
		case why == nil, why.GetCode() == connect.CodeAborted.String():
			s.results[i] = o
		case !isNotFound(o) && !isLaneRejection(why):
			s.invalid[i] = o
		}
	}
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

// findRevoked tells the cancelled leases whose jobs the cell has from those that it does not know.
func (s cellSearch) findRevoked(ctx context.Context, session string, cancelled []*pb.Extension) error {
	if len(cancelled) == 0 {
		return nil
	}

	resp, result, err := callCell[pb.ReportRequest, pb.ReportResponse](ctx, s.merge, s.cell,
		&pb.ReportRequest{Session: session, Extensions: cancelled}, forwardedHeader())
	for name, orders := range ordersByLease(resp, cancelled) {
		if len(orders.GetCancels()) > 0 && confirmsForwarded(result) {
			s.orders[name] = orders
		}
	}
	return err
}

// ordersByLease splits a response into one for each extension.
func ordersByLease(
	resp *pb.ReportResponse, extensions []*pb.Extension,
) map[leaseName]*pb.ReportResponse {
	cancels, recalls := byLease(resp.GetCancels()), byLease(resp.GetRecalls())
	yields, checkpoints := byLease(resp.GetYields()), byLease(resp.GetCheckpoints())

	orders := make(map[leaseName]*pb.ReportResponse, len(extensions))
	for _, x := range extensions {
		name := nameOf(x)
		orders[name] = &pb.ReportResponse{
			Cancels: cancels[name], Recalls: recalls[name], Yields: yields[name],
			Checkpoints: checkpoints[name],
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
