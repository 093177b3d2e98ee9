package cellserver_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// redirectInfo holds the redirect headers of a response or an error.
type redirectInfo struct {
	lane, tenants string
	err           error
}

// callWithEpochs makes a call with a gateway's epochs, and returns the redirect.
func callWithEpochs(
	ctx context.Context, epochs string, call func(context.Context) error,
) redirectInfo {
	ctx, info := connect.NewClientContext(ctx)
	if epochs != "" {
		info.RequestHeader().Set(wire.HeaderEpochs, epochs)
	}
	err := call(ctx)
	return redirectInfo{
		lane:    info.ResponseHeader().Get(wire.HeaderLane),
		tenants: info.ResponseHeader().Get(wire.HeaderLaneTenants), err: err,
	}
}

// The redirect depends on the gateway's epoch. Every protocol sends it in the response headers,
// with or without an error.
func TestMoveOnTheWire(t *testing.T) {
	for name, opts := range protocols() {
		t.Run(name, func(t *testing.T) {
			w := serve(t)
			p := &pair{
				t: t, cells: [2]*testCell{w.testCell, startEmptyCell(t, nil)},
				epoch: [2]uint64{4, 4}, move: &fairleadv1.Move{Migration: "m1", Attempt: 1},
			}
			jobs, workers := w.jobs("acme", opts...), w.workers("worker", opts...)
			id := w.submit(w.acme, job(batch, "first"))
			lease := w.leaseOne(w.worker, "w1", "op")
			submit := func(c fairleadv1.Class, key string) func(context.Context) error {
				return func(ctx context.Context) error {
					_, err := jobs.Submit(ctx, &fairleadv1.SubmitRequest{Job: job(c, key)})
					return err
				}
			}
			both := func(ctx context.Context) error {
				resp, err := jobs.SubmitBatch(ctx, &fairleadv1.SubmitBatchRequest{
					Jobs: []*fairleadv1.JobSpec{job(interactive, "i"), job(batch, "b")},
				})
				if err == nil && resp.GetResults()[0].GetRejection() != nil {
					err = fmt.Errorf("the local lane: %v", resp)
				}
				return err
			}
			list := func(class fairleadv1.Class) func(context.Context) error {
				return func(ctx context.Context) error {
					_, err := jobs.ListJobs(ctx, &fairleadv1.ListJobsRequest{Class: class})
					return err
				}
			}
			get := func(id string) func(context.Context) error {
				return func(ctx context.Context) error {
					_, err := jobs.GetJob(ctx, &fairleadv1.GetJobRequest{JobId: id})
					return err
				}
			}
			report := func(ctx context.Context) error {
				resp, err := workers.Report(ctx, &fairleadv1.ReportRequest{
					Session: "w1",
					Extensions: []*fairleadv1.Extension{{
						JobId: lease.GetJobId(), Token: lease.GetToken(),
					}},
				})
				if err == nil && len(resp.GetCancels()) > 0 {
					err = fmt.Errorf("the lease was revoked: %v", resp)
				}
				return err
			}
			outcome := func(ctx context.Context) error {
				resp, err := workers.Report(ctx, &fairleadv1.ReportRequest{
					Session: "w1", Outcomes: []*fairleadv1.Outcome{succeeded(lease, "1")},
				})
				if err == nil && resp.GetResults()[0].GetRejection() == nil {
					err = fmt.Errorf("the request was accepted: %v", resp)
				}
				return err
			}
			poll := func(ctx context.Context) error {
				_, err := workers.Lease(ctx, &fairleadv1.LeaseRequest{
					Session: "w1", Operations: []string{"op"}, Slots: 1, Sequence: 7,
					Wait: durationpb.New(0),
					Held: []*fairleadv1.LeaseRef{{
						JobId: lease.GetJobId(), Token: lease.GetToken(),
					}},
				})
				return err
			}
			want := func(
				what, epochs string, call func(context.Context) error, reason, lane, tenants string,
			) {
				t.Helper()
				got := callWithEpochs(t.Context(), epochs, call)
				r := rejection.From(got.err)
				if r.GetReason() != reason || (got.err == nil) != (reason == "") ||
					got.lane != lane || got.tenants != tenants {
					t.Errorf("%s: %v with %v, redirect %q for %q; want %s, redirect %q for %q",
						what, got.err, r, got.lane, got.tenants, reason, lane, tenants)
				}
			}
			want("an epoch of a lane that never moved", "9,9",
				submit(interactive, "never"), "", "", "")
			want("an invalid epoch", "9", submit(interactive, "none"), "BAD_FIELD", "", "")
			want("an unknown job", "", get(nowhere), "NOT_FOUND", "", "")
			p.stage(batch)
			p.copy(batch, 0)

			p.fence(batch) // at epoch 5
			want("a submission to the fence", "4,4", submit(batch, "x"), "MOVING",
				"moving;batch;5", "")
			want("a batch", "4,4", both, "", "moving;batch;5", "")
			want("a list", "4,4", list(0), "MOVING", "moving;batch;5", "")
			want("a list of the other class", "4,4", list(interactive), "", "", "")
			want("a job", "4,4", get(id), "MOVING", "moving;batch;5", "")
			want("an unknown job", "4,4", get(nowhere), "NOT_FOUND", "", "")
			want("an outcome", "", outcome, "", "moving;batch;5", "acme")

			p.copy(batch, 0)
			p.commit(batch) // at epoch 6
			want("a submission to the old home", "4,4", submit(batch, "x"), "MOVED",
				"moved;batch;6", "")
			want("an epoch newer than the source cell's", "4,7", submit(batch, "x"), "BEHIND",
				"behind;batch;6", "")
			want("a batch", "4,6", both, "", "moved;batch;6", "")
			want("a list", "4,6", list(0), "", "moved;batch;6", "")
			want("a list of the class", "4,6", list(batch), "MOVED", "moved;batch;6", "")
			want("a job", "4,6", get(id), "MOVED", "moved;batch;6", "")
			want("an unknown job", "4,6", get(nowhere), "NOT_FOUND", "moved;any;6", "")
			want("an outcome", "", outcome, "", "moved;batch;6", "acme")
			want("an extension", "", report, "", "moved;batch;6", "acme")
			want("a poll", "", poll, "", "moved;batch;6", "acme")

			p.copy(batch, 0)
			p.fence(batch)
			p.copy(batch, 0)
			p.commit(batch) // back, at epoch 8
			want("a gateway with an old epoch", "4,6", submit(batch, "x"),
				"MOVED", "moved;batch;8", "")
			want("a gateway with a newer epoch", "4,9", submit(batch, "z"), "", "", "")
			want("reads cover only the open lane", "4,6", get(id), "", "", "")
			want("a gateway with the current epoch", "4,8", submit(batch, "x"), "", "", "")
			want("a gateway without an epoch", "", submit(batch, "y"), "", "", "")
		})
	}
}

// A worker keeps its lease on a migrated lane's job after the source has wiped the lane. A cell
// that never had the job does not revoke the lease either.
func TestOrphanedLeases(t *testing.T) {
	w := serve(t)
	p := &pair{
		t: t, cells: [2]*testCell{w.testCell, startEmptyCell(t, nil)}, epoch: [2]uint64{1, 1},
		move: &fairleadv1.Move{Migration: "m1", Attempt: 1},
	}
	w.submit(w.acme, job(batch, "first"))
	lease := w.leaseOne(w.worker, "w1", "op")
	report := func(
		forwarded string, lease *fairleadv1.JobLease,
	) (*fairleadv1.ReportResponse, connect.CallInfo) {
		t.Helper()
		ctx, info := connect.NewClientContext(t.Context())
		if forwarded != "" {
			info.RequestHeader().Set(wire.HeaderLaneForwarded, forwarded)
		}
		resp, err := w.workers("worker").Report(ctx, &fairleadv1.ReportRequest{
			Session: "w1", Outcomes: []*fairleadv1.Outcome{failed(lease, &fairleadv1.Failure{})},
			Extensions: []*fairleadv1.Extension{{JobId: lease.GetJobId(), Token: lease.GetToken()}},
		})
		if err != nil {
			t.Fatal(err)
		}
		return resp, info
	}
	p.stage(batch)
	p.copy(batch, 0)
	p.fence(batch)
	p.copy(batch, 0)
	p.commit(batch)
	p.leave(batch)
	resp, info := report("", lease)
	if resp.GetResults()[0].GetRejection().GetReason() != "MOVED" || len(resp.GetCancels()) > 0 {
		t.Errorf("wiped job: got %v, want MOVED and no cancellation", resp)
	}
	lane := info.ResponseHeader().Get(wire.HeaderLane)
	tenants := info.ResponseHeader().Get(wire.HeaderLaneTenants)
	if lane != "moved;batch;3" || tenants != "acme" {
		t.Errorf("unexpected redirect %q for %q", lane, tenants)
	}
	foreign := &fairleadv1.JobLease{JobId: nowhere, Token: lease.GetToken()}
	for _, forwarded := range []string{"", "1"} {
		resp, info := report(forwarded, foreign)
		if resp.GetResults()[0].GetRejection().GetReason() != "NOT_FOUND" ||
			(len(resp.GetCancels()) > 0) != (forwarded == "") {
			t.Errorf("unknown job, forwarded %q: %v", forwarded, resp)
		}
		if got := info.ResponseHeader().Get(wire.HeaderLaneForwarded); got != forwarded {
			t.Errorf("forwarded %q, answered %q", forwarded, got)
		}
	}
}

// A tenant's own worker gets a response as soon as one lane leaves, and a redirect when the last
// one does.
func TestOwnWorkersFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		w := p.cells[0]
		own := as(t.Context(), tenantWorker("acme"))
		poll := func() <-chan error {
			return inBackground(func() error {
				resp, err := w.Workers().Lease(own, &fairleadv1.LeaseRequest{
					Session: "own", Operations: []string{"op"}, Slots: 1,
				})
				if err == nil && len(resp.GetLeases()) > 0 {
					err = fmt.Errorf("leases: %v", resp)
				}
				return err
			})
		}
		for _, c := range []fairleadv1.Class{batch, interactive} {
			p.stage(c)
			p.copy(c, 0)
			polled := poll()
			synctest.Wait()
			began := time.Now()
			p.fence(c)
			wantBlocked(t, "a poll of a fenced lane", polled)
			p.copy(c, 0)
			p.commit(c)
			err := <-polled
			if c == batch && err != nil {
				t.Errorf("a poll while a lane leaves: %v", err)
			} else if c == interactive {
				wantRejection(t, "a poll while the last lane leaves", err,
					connect.CodeFailedPrecondition, "MOVED", "")
			}
			if took := time.Since(began); took > time.Second {
				t.Errorf("%v: the poll was answered after %v", c, took)
			}
		}
		err := <-poll()
		wantRejection(t, "a poll of a cell without the lane", err,
			connect.CodeFailedPrecondition, "MOVED", "")
		if got := errorHeader(err); got != "moved;any;3" {
			t.Errorf("unexpected redirect %q", got)
		}
		if w.OpenPolls() != 0 {
			t.Errorf("%d polls are left", w.OpenPolls())
		}
	})
}
