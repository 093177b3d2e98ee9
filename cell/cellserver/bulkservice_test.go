package cellserver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/cellserver/bulkservice"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

const (
	bulkCancel     = pb.BulkAction_BULK_ACTION_CANCEL
	bulkRetryAll   = pb.BulkAction_BULK_ACTION_RETRY
	bulkDelete     = pb.BulkAction_BULK_ACTION_DELETE
	bulkPrioritize = pb.BulkAction_BULK_ACTION_PRIORITIZE
)

func inStates(states ...engine.JobState) *pb.JobFilter {
	f := &pb.JobFilter{}
	for _, st := range states {
		f.States = append(f.States, convert.StateTo(st))
	}
	return f
}

// fillBoth submits n jobs of acme, in both classes by turns.
func (w *testCell) fillBoth(n int) {
	w.t.Helper()
	for i := range n {
		w.submit(w.acme, &pb.JobSpec{Operation: "op", Class: pb.Class(1 + i%2)})
	}
}

func (w *testCell) beginBulk(spec *pb.BulkSpec) string {
	w.t.Helper()
	resp, err := w.Bulks().StartBulk(w.acme, &pb.StartBulkRequest{Spec: spec})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetBulk().GetId()
}

// bulkAfter returns one of acme's operations after some time.
func (w *testCell) bulkAfter(d time.Duration, id string) *pb.Bulk {
	w.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	resp, err := w.Bulks().GetBulk(w.acme, &pb.GetBulkRequest{Id: id})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetBulk()
}

func (w *testCell) wantBulkDone(id string, changed int64) *pb.Bulk {
	w.t.Helper()
	b := w.bulkAfter(time.Minute, id)
	if b.GetState() != pb.BulkState_BULK_STATE_DONE || b.GetChanged() != changed {
		w.t.Fatalf("%v, want it done with %d changed", b, changed)
	}
	w.checkInvariants()
	return b
}

// failWith submits a job of acme that fails permanently.
func (w *testCell) failWith(operation, text string) string {
	w.t.Helper()
	id := w.submit(w.acme, &pb.JobSpec{Operation: operation})
	lease := w.leaseOne(w.worker, id, operation)
	w.report(w.worker, &pb.ReportRequest{
		Session: id, Outcomes: []*pb.Outcome{failed(lease, &pb.Failure{Error: text, Fatal: true})},
	})
	return id
}

func TestBulkIsPacedAndStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) {
			c.Bulk.Retention = time.Hour
		})
		w.fillBoth(100)
		other := w.submit(w.globex, &pb.JobSpec{Operation: "op"})
		id := w.beginBulk(&pb.BulkSpec{Action: bulkCancel, Rate: 10})
		if b := w.bulkAfter(3*time.Second, id); b.GetMatched() != 100 || b.GetChanged() < 28 ||
			b.GetChanged() > 31 {
			t.Errorf("after 3 s at 10 a second: %v", b)
		}
		_, err := w.Bulks().StopBulk(w.globex, &pb.StopBulkRequest{Id: id})
		wantRejection(t, "another tenant's stop", err, connect.CodeNotFound,
			rejection.ReasonNotFound, "")
		stopped, err := w.Bulks().StopBulk(w.acme, &pb.StopBulkRequest{Id: id})
		if err != nil {
			t.Fatal(err)
		}
		b := w.bulkAfter(time.Minute, id)
		if !proto.Equal(b, stopped.GetBulk()) || b.GetStoppedBy() != "key_acme" ||
			w.count(w.acme, inStates(engine.Cancelled)) != b.GetChanged() {
			t.Errorf("stopped as %v, and later %v", stopped, b)
		}
		rest := w.beginBulk(&pb.BulkSpec{Action: bulkCancel})
		w.fillBoth(2) // too late for it
		w.wantBulkDone(rest, 100-b.GetChanged())
		w.wantState(w.globex, other, engine.Ready)
		time.Sleep(w.Config().Bulk.Retention)
		_, err = w.Bulks().GetBulk(w.acme, &pb.GetBulkRequest{Id: rest})
		wantRejection(t, "after its retention", err, connect.CodeNotFound,
			rejection.ReasonNotFound, "")
	})
}

// The cell's rate is shared: a small operation does not wait for another tenant's large one.
func TestBulksTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { c.Bulk.Rate = 100 })
		w.fillBoth(300)
		for range 20 {
			w.submit(w.globex, &pb.JobSpec{Operation: "op"})
		}
		large := w.beginBulk(&pb.BulkSpec{Action: bulkCancel})
		_, err := w.Bulks().StartBulk(w.globex, &pb.StartBulkRequest{
			Spec: &pb.BulkSpec{Action: bulkCancel},
		})
		if err != nil {
			t.Fatal(err)
		}
		b := w.bulkAfter(time.Second, large)
		n := w.count(w.globex, inStates(engine.Cancelled))
		if n != 20 || b.GetChanged() < 60 || b.GetChanged() > 80 {
			t.Errorf("after 1 s at 100 a second: %d and %v", n, b)
		}
	})
}

// Counts stay exact through lost entries, new leaders and a restart from a snapshot.
func TestBulkOutlivesItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.fillBoth(200)
		id := w.beginBulk(&pb.BulkSpec{Action: bulkCancel, Rate: 20})
		for _, f := range []entryOutcome{
			{dropped: true, err: errDropped}, {err: errUnclear}, {dropped: true, err: errUnclear},
		} {
			w.log.next(f)
			time.Sleep(1500 * time.Millisecond)
			w.Follow()
			if err := w.Lead(w.log); err != nil {
				t.Fatal(err)
			}
		}
		if b := w.bulkAfter(0, id); b.GetChanged() == 0 || b.GetEndTime() != nil {
			t.Fatalf("want a bulk operation in progress, got %v", b)
		}
		w.restarted().wantBulkDone(id, 200)
	})
}

func TestBulkMovesWithItsTenant(t *testing.T) {
	for _, order := range [][2]pb.Class{{batch, interactive}, {interactive, batch}} {
		synctest.Test(t, func(t *testing.T) {
			p := openPair(t, nil)
			p.cells[0].fillBoth(100)
			id := p.cells[0].beginBulk(&pb.BulkSpec{Action: bulkCancel, Rate: 10})
			for _, c := range order {
				p.stage(c)
				p.copy(c, 0)
			}
			time.Sleep(time.Second)
			p.switchOver(order[0])
			b := p.owner(interactive).bulkAfter(time.Minute, id)
			if b.GetWaiting().GetReason() != "MOVING" {
				t.Errorf("while the lanes are apart: %v", b)
			}
			p.switchOver(order[1])
			p.cells[1].fillBoth(2)
			p.cells[1].wantBulkDone(id, 100)
			_, err := p.cells[0].Bulks().GetBulk(p.cells[0].acme, &pb.GetBulkRequest{Id: id})
			wantRejection(t, "the old cell", err, connect.CodeFailedPrecondition, "MOVED", "")
		})
	}
}

// A full backlog can be cancelled, and a retry waits for capacity.
func TestBulkAtAFullBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.fillBoth(20)
		bound := func(jobs, bytes int64, epoch cell.Epoch) {
			err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{{
				Tenant: "acme", Weight: cell.WeightDefault, Epoch: epoch, BacklogJobsMax: jobs,
				BacklogBytesMax: bytes,
			}})
			if err != nil {
				t.Fatal(err)
			}
		}
		bound(1, 1, 2)
		w.wantBulkDone(w.beginBulk(&pb.BulkSpec{Action: bulkCancel}), 20)
		bound(3, 0, 3)
		id := w.beginBulk(&pb.BulkSpec{Action: bulkRetryAll, Filter: inStates(engine.Cancelled)})
		b := w.bulkAfter(time.Minute, id)
		if b.GetChanged() != 3 || b.GetWaiting().GetLimit() != "backlog_jobs_max" {
			t.Errorf("with a full backlog: %v", b)
		}
		bound(0, 0, 4)
		if b := w.wantBulkDone(id, 20); b.GetWaiting() != nil {
			t.Errorf("the bulk operation is still waiting: %v", b)
		}
	})
}

func TestBulkPrioritizeAndDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		first := w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		vip := map[string]string{"vip": "1"}
		spec := &pb.JobSpec{Operation: "op", Labels: vip, IdempotencyKey: "k"}
		urgent := w.submit(w.acme, spec)
		late := w.submit(w.acme, &pb.JobSpec{
			Operation: "op", Labels: vip, Delay: durationpb.New(time.Hour),
		})
		raise := &pb.BulkSpec{
			Action: bulkPrioritize, Priority: 60, Filter: &pb.JobFilter{Labels: vip},
		}
		w.wantBulkDone(w.beginBulk(raise), 2)
		b := w.wantBulkDone(w.beginBulk(raise), 0)
		if b.GetPassed() != 2 || w.job(w.acme, late).GetPriority() != 60 {
			t.Errorf("again: %v", b)
		}
		lease := w.leaseOne(w.worker, "w", "op")
		if lease.GetJobId() != urgent {
			t.Errorf("%s runs first, want %s", lease.GetJobId(), urgent)
		}
		w.report(w.worker, &pb.ReportRequest{
			Session: "w", Outcomes: []*pb.Outcome{succeeded(lease, "1")},
		})
		w.wantBulkDone(w.beginBulk(&pb.BulkSpec{Action: bulkDelete}), 1)
		_, err := w.Jobs().GetJob(w.acme, &pb.GetJobRequest{JobId: urgent})
		wantRejection(t, "a deleted job", err, connect.CodeNotFound, rejection.ReasonNotFound, "")
		w.wantState(w.acme, first, engine.Ready)
		if again := w.submit(w.acme, spec); again != urgent {
			t.Errorf("the key of a deleted job makes %s", again)
		}
	})
}

func TestBulkLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) {
			c.Bulk.RunningMax, c.Bulk.KeptMax = 2, 3
		})
		w.fillBoth(50)
		slow := &pb.BulkSpec{Action: bulkCancel, Rate: 1}
		start := func(id string, spec *pb.BulkSpec) error {
			time.Sleep(time.Millisecond)
			return second(w.Bulks().StartBulk(w.acme, &pb.StartBulkRequest{Id: id, Spec: spec}))
		}
		for _, id := range []string{"a", "b", "a"} {
			if err := start(id, slow); err != nil {
				t.Fatal(err)
			}
		}
		wantRejection(t, "a third", start("c", slow), connect.CodeResourceExhausted,
			"BULKS_RUNNING_MAX", "")
		wantRejection(t, "another spec", start("a", &pb.BulkSpec{Action: bulkDelete}),
			connect.CodeAlreadyExists,
			rejection.ReasonAlreadyExists, "id")
		for _, ids := range [][2]string{{"b", "c"}, {"c", "d"}} {
			if _, err := w.Bulks().StopBulk(w.acme, &pb.StopBulkRequest{Id: ids[0]}); err != nil {
				t.Fatal(err)
			}
			if err := start(ids[1], slow); err != nil {
				t.Fatal(err)
			}
		}
		resp, err := w.Bulks().ListBulks(w.acme, &pb.ListBulksRequest{})
		var ids []string
		for _, b := range resp.GetBulks() {
			ids = append(ids, b.GetId())
		}
		if err != nil || !slices.Equal(ids, []string{"d", "c", "a"}) {
			t.Errorf("kept are %v, %v", ids, err)
		}
	})
}

func TestBulkBadInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		now, later := timestamppb.Now(), &pb.JobFilter{}
		later.ProtoReflect().SetUnknown([]byte{0xf8, 0x07, 1})
		cancel := func(f *pb.JobFilter) *pb.BulkSpec {
			return &pb.BulkSpec{Action: bulkCancel, Filter: f}
		}
		for _, c := range []struct {
			field string
			spec  *pb.BulkSpec
		}{
			{"action", nil},
			{"priority", &pb.BulkSpec{Action: bulkCancel, Priority: 1}},
			{"priority", &pb.BulkSpec{Action: bulkPrioritize, Priority: cell.PriorityMax + 1}},
			{"rate", &pb.BulkSpec{Action: bulkCancel, Rate: -1}},
			{"filter.states", &pb.BulkSpec{Action: bulkDelete, Filter: inStates(engine.Ready)}},
			{"filter", cancel(later)},
			{
				"filter",
				cancel(&pb.JobFilter{
					Labels: map[string]string{"a": strings.Repeat("x", bulkservice.SpecBytesMax)},
				}),
			},
			{"filter.error_group", cancel(&pb.JobFilter{ErrorGroup: "timeout"})},
			{
				"filter.error_contains",
				cancel(&pb.JobFilter{ErrorContains: strings.Repeat("x", 257)}),
			},
			{"filter.ended_before", cancel(&pb.JobFilter{EndedAfter: now, EndedBefore: now})},
		} {
			_, err := w.Bulks().StartBulk(w.acme, &pb.StartBulkRequest{Spec: c.spec})
			wantRejection(t, c.field, err, connect.CodeInvalidArgument, rejection.ReasonBadField,
				"spec."+c.field)
		}
	})
}

func TestSearchAndGroupFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		for i := range 3 {
			w.failWith("mail", fmt.Sprintf("Order %d not found", i))
		}
		w.failWith("export", "Order 9 not found")
		time.Sleep(time.Minute)
		then := timestamppb.Now()
		last := w.failWith("mail", "Order 77 not found")
		w.failWith("mail", "status 503")
		w.submit(w.acme, &pb.JobSpec{Operation: "mail"})
		resp, err := w.Bulks().GroupFailures(w.acme, &pb.GroupFailuresRequest{})
		if err != nil || len(resp.GetGroups()) != 3 {
			t.Fatal(resp, err)
		}
		g := resp.GetGroups()[0]
		if g.GetJobs() != 4 || g.GetPattern() != "Order <n> not found" ||
			g.GetExampleJobId() != last ||
			g.GetLastTime().AsTime().Sub(g.GetFirstTime().AsTime()) != time.Minute {
			t.Errorf("the largest group: %v", g)
		}
		for want, f := range map[int64]*pb.JobFilter{
			5: {ErrorContains: "ORDER"}, 4: {ErrorGroup: g.GetId()}, 3: {SubmittedAfter: then},
			2: {EndedAfter: then}, 1: {EndedBefore: then, Operation: "export"},
			0: {SubmittedBefore: then, ErrorContains: "503"},
		} {
			listed, err := w.Jobs().ListJobs(w.acme, &pb.ListJobsRequest{
				Operation: f.GetOperation(), ErrorContains: f.GetErrorContains(),
				ErrorGroup: f.GetErrorGroup(), SubmittedAfter: f.GetSubmittedAfter(),
				SubmittedBefore: f.GetSubmittedBefore(), EndedAfter: f.GetEndedAfter(),
				EndedBefore: f.GetEndedBefore(),
			})
			n := w.count(w.acme, f)
			if err != nil || n != want || int64(len(listed.GetJobs())) != want {
				t.Errorf("%v: %d counted, %d listed, want %d; %v",
					f, n, len(listed.GetJobs()), want, err)
			}
		}
		w.wantBulkDone(w.beginBulk(&pb.BulkSpec{
			Action: bulkRetryAll, Filter: &pb.JobFilter{ErrorGroup: g.GetId()},
		}), 4)
	})
}

// Failure groups that do not fit into one response appear in the next.
func TestFailureGroupsArePaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		const kinds = bulkservice.FailureGroupsMax + 5
		for i := range kinds {
			w.submit(w.acme, &pb.JobSpec{
				Operation: fmt.Sprint("op", i), DeadlineAfter: durationpb.New(time.Second),
			})
		}
		time.Sleep(time.Minute)
		seen := map[string]bool{}
		for req, more := (&pb.GroupFailuresRequest{}), true; more; more = req.GetPageToken() != "" {
			resp, err := w.Bulks().GroupFailures(w.acme, req)
			if err != nil || len(resp.GetGroups()) > bulkservice.FailureGroupsMax {
				t.Fatal(len(resp.GetGroups()), err)
			}
			for _, g := range resp.GetGroups() {
				seen[g.GetId()] = true
			}
			req.PageToken = resp.GetNextPageToken()
		}
		if len(seen) != kinds {
			t.Errorf("%d groups, want %d", len(seen), kinds)
		}
	})
}

// Steps share entries with grants and outcomes of the same jobs. Each job finishes once, and the
// scheduler stays consistent with the state.
func TestBulkWhileWorkersRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs = 400
		w := startCell(t, func(c *cellserver.Config) { c.Bulk.Rate = 1000 })
		for i := range jobs {
			w.submit(w.acme, &pb.JobSpec{
				Operation: "op", Class: pb.Class(1 + i%2),
				ConcurrencyKeys: []*pb.ConcurrencyKey{{Key: fmt.Sprint(i % 3), Max: 2}},
			})
		}
		w.beginBulk(&pb.BulkSpec{Action: bulkPrioritize, Priority: -5})
		id := w.beginBulk(&pb.BulkSpec{Action: bulkCancel, Rate: 200})
		for i := 0; w.bulkAfter(0, id).GetEndTime() == nil; i++ {
			session := fmt.Sprint("w", i)
			leases := w.lease(w.worker, &pb.LeaseRequest{
				Session: session, Operations: []string{"op"}, Slots: 3, MaxJobs: 3,
				Wait: durationpb.New(time.Millisecond),
			})
			time.Sleep(7 * time.Millisecond)
			report := &pb.ReportRequest{Session: session}
			for _, l := range leases {
				report.Outcomes = append(report.Outcomes, succeeded(l, "1"))
			}
			w.report(w.worker, report)
			synctest.Wait()
			w.checkInvariants()
		}
		ran := w.count(w.acme, inStates(engine.Succeeded))
		if ran == 0 || ran == jobs {
			t.Fatalf("%d of %d jobs ran: nothing raced", ran, jobs)
		}
		w.wantBulkDone(id, jobs-ran)
		w.wantBulkDone(w.beginBulk(&pb.BulkSpec{Action: bulkDelete}), jobs)
	})
}
