package forward

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/dataplane/route"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file keeps a job running when it outlasts the cell that granted its lease.
//
// Suppose that acme's export starts in cell-a, and acme moves to cell-b. The worker still reports to
// cell-a, which redirects it. That ends when cell-a is stopped or deleted, or its name is reused.
// The lease would then expire in cell-b, and the export would start again beside itself. So the
// gateway looks for such an orphaned lease in the other cells.

// unknownSearchMax limits the search for jobs that a serving cell does not know. They may just have
// been deleted, and the response for the worker's other jobs is waiting.
const unknownSearchMax = 2 * time.Second

// isOrphanedReport reports whether c is a platform worker's report to a cell that cannot respond.
func (f *Forwarder) isOrphanedReport(c *call) bool {
	if c.procedure != rpc.WorkerServiceReportProcedure || c.caller.Tenant != "" || c.named == "" {
		return false
	}

	table := f.cfg.Routes()
	switch named, exists := table.Cell(c.named); {
	case !exists, named.Phase == route.PhaseForming:
		return true
	case named.Phase == route.PhaseOpen:
		return false // it still has its jobs, and its outage must not add load to the other cells
	default: // it may have been evacuated, and stopped before its deletion
		u, err := f.upstream(table, c.named)
		return err == nil && u.silent()
	}
}

// serveOrphaned serves such a report if other cells have some of its leases. It does not wait for
// the control plane to confirm the routes, which takes longer than a short lease's extension may.
func (f *Forwarder) serveOrphaned(
	ctx context.Context, c *call, w http.ResponseWriter,
) (served bool, _ error) {
	table, account := f.cfg.Routes(), c.named
	if _, exists := table.Cell(account); !exists {
		account = control // the body must count against some upstream's limit
	}
	u, err := f.upstream(table, account)
	if err != nil {
		return false, err
	}
	if err := cmp.Or(f.addCallerHeaders(c, u), c.holdBody(w, u)); err != nil {
		return false, err
	}

	merge := &mergeRequest{orphaned: true}
	draft := &draftResponse{status: http.StatusOK, header: http.Header{}}
	f.serveMerged(ctx, c, draft, merge)
	if merge.declined {
		return false, nil
	}

	maps.Copy(w.Header(), draft.header)
	w.WriteHeader(draft.status)
	_, _ = w.Write(draft.body) // the caller may have disconnected
	return true, nil
}

// mergeOrphaned is the merge handler of serveOrphaned. It does not cancel a lease that no cell
// knows: after a restore, this run may be all that is left of the job.
func mergeOrphaned(
	ctx context.Context, merge *mergeRequest, req *pb.ReportRequest,
) (*pb.ReportResponse, error) {
	found := searchLeases(ctx, merge, req)
	if err := cmp.Or(found.errMoving, found.errCell); err != nil {
		return nil, err // the worker repeats the whole report, which is idempotent
	}

	resp := &pb.ReportResponse{}
	if len(found.results)+len(found.orders) == 0 {
		merge.declined = true
		return resp, nil
	}

	for i := range req.GetOutcomes() {
		result := found.results[i]
		if result == nil {
			// The worker discards a rejected outcome, so the cell must really be gone.
			_, err := merge.f.find(ctx, merge.c)
			if connect.CodeOf(err) != connect.CodeNotFound {
				return nil, cmp.Or(err, rejectUnrouted(merge.c))
			}
			result = &pb.OutcomeResult{Rejection: itemRejection(err)}
		}
		resp.Results = append(resp.Results, result)
	}

	found.addOrders(resp, req.GetExtensions())
	return resp, nil
}

// namesUnknownJob reports whether a cell's response has [wire.HeaderJobUnknown].
func namesUnknownJob(h http.Header) bool { return h[wire.HeaderJobUnknown] != nil }

// findUnknown looks in the other cells for the jobs that the first one does not know. Its response
// stands for those that are not found in time.
func (r *report) findUnknown(ctx context.Context) error {
	limit := unknownSearchMax
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	var positions []int
	unknown := &pb.ReportRequest{Session: r.req.GetSession()}
	for i, result := range r.resp.GetResults() {
		if isNotFound(result) {
			positions = append(positions, i)
			unknown.Outcomes = append(unknown.Outcomes, r.req.GetOutcomes()[i])
		}
	}
	for _, x := range r.req.GetExtensions() {
		if r.revoked[nameOf(x)] {
			unknown.Extensions = append(unknown.Extensions, x)
		}
	}

	found := searchLeases(ctx, r.mergeRequest, unknown)
	for k, i := range positions {
		r.resp.Results[i] = cmp.Or(found.results[k], r.resp.Results[i])
	}
	r.resp.Cancels = slices.DeleteFunc(r.resp.Cancels, func(ref *pb.LeaseRef) bool {
		return found.orders[nameOf(ref)] != nil
	})
	found.addOrders(r.resp, unknown.GetExtensions())
	return found.errMoving
}

// draftResponse is an [http.ResponseWriter] for a response that may be discarded.
type draftResponse struct {
	status int
	header http.Header
	body   []byte
}

func (d *draftResponse) Header() http.Header    { return d.header }
func (d *draftResponse) WriteHeader(status int) { d.status = status }

func (d *draftResponse) Write(b []byte) (int, error) {
	d.body = append(d.body, b...)
	return len(b), nil
}
