package cellserver_test

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

func (w *testCell) onCall() context.Context {
	return as(w.t.Context(), cell.Caller{
		Key: "key_ops", Permissions: []cell.Permission{cell.PermissionOperate},
	})
}

// searchPages pages through a search as a gateway does.
func (w *testCell) searchPages(f *pb.JobFilter, size int32) (ids []string) {
	w.t.Helper()
	for req := (&pb.ScanCellRequest{Kind: pb.ScanKind_SCAN_KIND_JOBS, Filter: f, Limit: size}); ; {
		resp, err := w.Scans().ScanCell(w.onCall(), req)
		if err != nil || len(resp.GetProgress().GetResume()) > 0 {
			w.t.Fatal(err, resp.GetProgress())
		}
		if len(resp.GetJobs()) == 0 {
			return ids
		}
		for _, j := range resp.GetJobs() {
			ids = append(ids, j.GetJob().GetId())
			req.BeforeTime, req.BeforeJobId = j.GetJob().GetCreateTime(), j.GetJob().GetId()
			id, _ := cell.ParseJobID("", req.GetBeforeJobId())
			if at := time.UnixMilli(int64(binary.BigEndian.Uint64(id[:8]) >> 16)); at.After(
				req.GetBeforeTime().AsTime()) {
				req.BeforeTime = timestamppb.New(at)
			}
		}
	}
}

// The jobs share creation times, and are partly in slabs with holes and partly in the list.
func TestSearchAgreesWithReadingEveryJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, random := startCell(t, nil), rand.New(rand.NewPCG(1, 2))
		var all []*pb.Job
		for round := range 12 {
			ctx := []context.Context{w.acme, w.globex}[random.IntN(2)]
			req := &pb.SubmitBatchRequest{}
			for i := range 1 + random.IntN(450) {
				req.Jobs = append(req.Jobs, &pb.JobSpec{
					Operation:      fmt.Sprint("op", random.IntN(3)),
					Class:          pb.Class(1 + random.IntN(9)/8),
					IdempotencyKey: fmt.Sprint("key-", round, "-", i),
				})
			}
			resp, err := w.Jobs().SubmitBatch(ctx, req)
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range resp.GetResults() {
				if random.IntN(4) == 0 {
					_, _ = w.Jobs().CancelJob(ctx, &pb.CancelJobRequest{JobId: r.GetJobId()})
				}
				all = append(all, w.job(ctx, r.GetJobId()))
			}
			time.Sleep(time.Duration(random.IntN(2)) * time.Second)
		}
		slices.SortFunc(all, func(a, b *pb.Job) int {
			return cmp.Or(b.GetCreateTime().AsTime().Compare(a.GetCreateTime().AsTime()),
				cmp.Compare(b.GetId(), a.GetId()))
		})
		one := all[len(all)/2]
		for f, match := range map[*pb.JobFilter]func(*pb.Job) bool{
			{}:                         func(*pb.Job) bool { return true },
			{Operation: "op1"}:         func(j *pb.Job) bool { return j.GetOperation() == "op1" },
			inStates(engine.Cancelled): func(j *pb.Job) bool { return j.GetFinishTime() != nil },

			{Class: pb.Class_CLASS_BATCH}: func(j *pb.Job) bool {
				return j.GetClass() == pb.Class_CLASS_BATCH
			},
			{IdempotencyKey: one.GetIdempotencyKey()}: func(j *pb.Job) bool { return j == one },
			{IdPart: "…" + one.GetId()[30:]}:          func(j *pb.Job) bool { return j == one },
			{JobIds: []string{one.GetId()}}:           func(j *pb.Job) bool { return j == one },
			{IdPart: one.GetId()[:17]}: func(
				j *pb.Job,
			) bool {
				return j.GetId()[:17] == one.GetId()[:17]
			},
		} {
			var want []string
			for _, j := range all {
				if match(j) {
					want = append(want, j.GetId())
				}
			}
			if got := w.searchPages(f, 97); !slices.Equal(got, want) {
				t.Errorf("%v: %d jobs, want %d in order", f, len(got), len(want))
			}
			resp, err := w.Scans().ScanCell(w.onCall(),
				&pb.ScanCellRequest{Kind: pb.ScanKind_SCAN_KIND_COUNT, Filter: f, Limit: 1})
			if err != nil || resp.GetGroups()[0].GetGroup().GetJobs() != int64(len(want)) {
				t.Errorf("%v: counted %v, %v, want %d", f, resp, err, len(want))
			}
		}
	})
}

func TestFailureScanContinuesAfterAFullPiece(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		const kinds = 510
		for i := range kinds {
			w.failWith("op", "Öl "+strings.Repeat("x", 1+i%30)+" "+strings.Repeat("Y", 1+i/30))
		}
		req := &pb.ScanCellRequest{
			Kind: pb.ScanKind_SCAN_KIND_FAILURES, Limit: 1,
			Filter: &pb.JobFilter{ErrorContains: "öL X"},
		}
		groups := map[string]int64{}
		for pieces := 1; pieces <= 2; pieces++ {
			resp, err := w.Scans().ScanCell(w.onCall(), req)
			req.Resume = resp.GetProgress().GetResume()
			if err != nil || (req.Resume == nil) != (pieces == 2) {
				t.Fatalf("piece %d: %v, %v", pieces, resp.GetProgress(), err)
			}
			for _, g := range resp.GetGroups() {
				groups[g.GetGroup().GetId()] += g.GetGroup().GetJobs()
			}
			if pieces == 1 {
				_, err = startCell(t, nil).Scans().ScanCell(w.onCall(), req)
				wantRejection(t, "another replica's position", err, connect.CodeAborted,
					cellserver.ReasonChanged, "")
			}
		}
		if n := slices.Max(slices.Collect(maps.Values(groups))); len(groups) != kinds || n != 1 {
			t.Errorf("%d groups of up to %d jobs", len(groups), n)
		}
	})
}

// changeAll makes the calls of a gateway, and returns their sum.
func (w *testCell) changeAll(req *pb.ChangeCellBulkRequest) *pb.ClusterBulk {
	w.t.Helper()
	var parts []*pb.ClusterBulk
	for more := true; more; more = req.Resume != nil {
		resp, err := w.Scans().ChangeCellBulk(w.onCall(), req)
		if err != nil || len(resp.GetGaps()) > 0 {
			w.t.Fatal(err, resp.GetGaps())
		}
		parts, req.Resume = append(parts, resp.GetBulk()), resp.GetProgress().GetResume()
	}
	return wire.MergeBulks(parts)[0]
}

func TestCrossTenantBulkTakesTurnsAndStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { c.Bulk.Rate = 1000 })
		const small = 300 // more than a piece
		w.fillBoth(1000)
		var last context.Context
		for i := range small {
			p := tenancy.TenantPolicy{
				Tenant: cell.TenantID(fmt.Sprint("t", i)), Weight: cell.WeightDefault, Epoch: 1,
			}
			if err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{p}); err != nil {
				t.Fatal(err)
			}
			last = as(t.Context(), application(p.Tenant)) //nolint:fatcontext // it is not nested
			w.submit(last, &pb.JobSpec{Operation: "op", Class: pb.Class(1 + i%2)})
		}
		other := w.submit(w.globex, &pb.JobSpec{Operation: "other"})
		// A tenant at its own limit does not block the operator.
		for range w.Config().Bulk.RunningMax {
			w.beginBulk(&pb.BulkSpec{Action: bulkPrioritize, Priority: 1, Rate: 1})
		}
		start := &pb.ChangeCellBulkRequest{
			Id: "all",
			Spec: &pb.BulkSpec{
				Action: bulkCancel, Filter: &pb.JobFilter{Operation: "op"}, Rate: 20,
			},
		}
		for range 2 {
			if b := w.changeAll(start); b.GetTenants() != small+1 {
				t.Fatalf("started %v", b)
			}
		}
		time.Sleep(20 * time.Second)
		b := w.changeAll(&pb.ChangeCellBulkRequest{Id: "all", Stop: true})
		time.Sleep(time.Minute)
		large := w.count(w.acme, inStates(engine.Cancelled))
		if b.GetBulk().GetState() != pb.BulkState_BULK_STATE_STOPPED ||
			b.GetTenantsUnfinished() != 0 ||
			b.GetBulk().GetChanged() != small+large || large == 0 || large == 1000 {
			t.Errorf("%v, with %d of the large tenant's jobs", b, large)
		}
		w.wantState(w.globex, other, engine.Ready)
		w.checkInvariants()
	})
}

func TestSelectionChangesOnlyItsJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		job := &pb.JobSpec{Operation: "op"}
		a, b, kept := w.submit(w.acme, job), w.submit(w.globex, job), w.submit(w.acme, job)
		w.changeAll(&pb.ChangeCellBulkRequest{
			Id:   "some",
			Spec: &pb.BulkSpec{Action: bulkCancel, Filter: &pb.JobFilter{JobIds: []string{a, b}}},
		})
		if ids := w.wantBulkDone("some", 1).GetSpec().GetFilter().GetJobIds(); len(ids) > 0 {
			t.Errorf("acme can read the operator's selection: %v", ids)
		}
		w.wantState(w.globex, b, engine.Cancelled)
		w.wantState(w.acme, kept, engine.Ready)
	})
}

func TestRunNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		run := func(id string, changed bool, want engine.JobState) {
			t.Helper()
			resp, err := w.Jobs().RunJobNow(w.acme, &pb.RunJobNowRequest{JobId: id})
			if err != nil || resp.GetChanged() != changed {
				t.Errorf("%v, %v", resp, err)
			}
			w.wantState(w.acme, id, want)
			w.checkInvariants()
		}
		hour := durationpb.New(time.Hour)
		first := w.submit(w.acme, &pb.JobSpec{Operation: "op", Delay: hour})
		second := w.submit(w.acme, &pb.JobSpec{
			Operation: "op", Delay: hour, After: &pb.After{JobIds: []string{first}},
		})
		run(second, true, engine.Delayed)
		run(second, false, engine.Delayed)
		_, err := w.Jobs().RunJobNow(w.globex, &pb.RunJobNowRequest{JobId: first})
		wantRejection(t, "another tenant's job", err, connect.CodeNotFound,
			rejection.ReasonNotFound, "")
		run(first, true, engine.Ready)
		run(first, false, engine.Ready)
		w.report(w.worker, &pb.ReportRequest{Session: "s", Outcomes: []*pb.Outcome{
			failed(w.leaseOne(w.worker, "s", "op"), &pb.Failure{Error: "down", RetryAfter: hour}),
		}})
		run(first, true, engine.Ready)
		time.Sleep(time.Second)
		w.wantState(w.acme, second, engine.Delayed)

		other := w.submit(w.acme, &pb.JobSpec{Operation: "other", Delay: hour})
		third := w.submit(w.acme, &pb.JobSpec{
			Operation: "op", Delay: hour, After: &pb.After{JobIds: []string{other}},
		})
		run(third, true, engine.Delayed)
		run(other, true, engine.Ready)
		w.report(w.worker, &pb.ReportRequest{
			Session:  "t",
			Outcomes: []*pb.Outcome{succeeded(w.leaseOne(w.worker, "t", "other"), "1")},
		})
		w.wantState(w.acme, third, engine.Ready)
		_, err = w.Jobs().RunJobNow(w.acme, &pb.RunJobNowRequest{JobId: other})
		wantRejection(t, "a finished job", err, connect.CodeFailedPrecondition,
			cellserver.ReasonWrongState, "")
	})
}

// A job that replaces another has that job's creation time, but is the lane's newest.
func TestSearchPagesPastReplacingJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		debounced := &pb.JobSpec{
			Operation: "op", Delay: durationpb.New(24 * time.Hour), UniqueKey: "u",
			UniquePolicy: pb.UniquePolicy_UNIQUE_POLICY_REPLACE,
		}
		var want []string
		for i := range 20 {
			job := &pb.JobSpec{Operation: "op"}
			if i%19 == 0 {
				job = debounced
			}
			want = append(want, w.submit([]context.Context{w.acme, w.globex}[i%19%2], job))
			time.Sleep(5 * time.Second)
		}
		slices.Reverse(want)
		if got := w.searchPages(nil, 2); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestRunNowKeepsTheOrderOfASequence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		job := &pb.JobSpec{Operation: "op", Sequence: "s", Delay: durationpb.New(time.Hour)}
		head, next := w.submit(w.acme, job), w.submit(w.acme, job)
		w.wantBulkDone(w.beginBulk(&pb.BulkSpec{Action: pb.BulkAction_BULK_ACTION_RUN_NOW}), 2)
		w.wantState(w.acme, head, engine.Ready)
		w.wantState(w.acme, next, engine.Delayed)
		w.report(w.worker, &pb.ReportRequest{
			Session: "s", Outcomes: []*pb.Outcome{succeeded(w.leaseOne(w.worker, "s", "op"), "1")},
		})
		w.wantState(w.acme, next, engine.Ready)
	})
}
