package cellserver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/ordering"
)

const replace = pb.UniquePolicy_UNIQUE_POLICY_REPLACE

func inSequence(name string) *pb.JobSpec {
	return &pb.JobSpec{Operation: "op", Class: batch, Sequence: name}
}

func (w *testCell) submitList(jobs ...*pb.JobSpec) []*pb.SubmitResult {
	w.t.Helper()
	resp, err := w.Jobs().SubmitBatch(w.acme, &pb.SubmitBatchRequest{Jobs: jobs})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetResults()
}

// wantNext expects that only the given job can start.
func (w *testCell) wantNext(session, id string) *pb.JobLease {
	w.t.Helper()
	l := w.wantGranted(session, 1)[0]
	if l.GetJobId() != id {
		w.t.Fatalf("%s started, want %s", l.GetJobId(), id)
	}
	return l
}

func (w *testCell) finish(session string, o *pb.Outcome) {
	w.t.Helper()
	w.report(w.worker, &pb.ReportRequest{Session: session, Outcomes: []*pb.Outcome{o}})
}

// The head keeps its place through a backoff, a failover and a move while it runs. A retry goes to
// the tail.
func TestSequenceLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		a, b := p.cells[0], p.cells[1]
		urgent := inSequence("s")
		urgent.Priority = 1000
		r := a.submitList(inSequence("s"), inSequence("s"), urgent)
		first, second, third := r[0].GetJobId(), r[1].GetJobId(), r[2].GetJobId()
		if r[0].GetState() != pb.JobState_JOB_STATE_READY ||
			r[1].GetState() != pb.JobState_JOB_STATE_DELAYED {
			t.Errorf("accepted as %v", r)
		}
		l := a.wantNext("w1", first)
		if j := a.job(a.acme, third); l.GetSequence() != "s" || j.GetSequence() != "s" ||
			j.GetConcurrencyKeys() != nil || j.GetNotBefore() != nil {
			t.Errorf("the lease is %v, and the job %v", l, j)
		}
		a.finish("w1", failed(l, &pb.Failure{
			Error: "ledger is locked", RetryAfter: durationpb.New(time.Minute),
		}))
		x := a.explain(third)
		if x.GetReason() != pb.WaitReason_WAIT_REASON_SEQUENCE || x.GetPosition() != 3 ||
			x.GetKey() != "s" || !slices.Equal(x.GetHolders(), []string{first}) ||
			!strings.Contains(x.GetMessage(), "ledger is locked") {
			t.Errorf("explained as %v", x)
		}
		_, _ = a.Jobs().RunJobNow(a.acme, &pb.RunJobNowRequest{JobId: third})
		a.wantGranted("w2", 0)
		a.failover()
		a.wantGranted("w2", 0)
		time.Sleep(time.Minute)
		l = a.wantNext("w3", first)
		p.stage(batch)
		p.track(batch)
		p.copy(batch, 0)
		p.switchOver(batch)
		b.wantGranted("w4", 0)
		b.finish("w3", failed(l, &pb.Failure{Fatal: true}))
		b.mustRetryJob(&pb.RetryJobRequest{JobId: first, Now: true})
		for i, id := range []string{second, third, first} {
			session := fmt.Sprint("next", i)
			b.finish(session, succeeded(b.wantNext(session, id), "1"))
		}
		p.check()
	})
}

func TestCancelledHeadHoldsItsSequenceUntilItStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		full := inSequence("s")
		for i := range cell.ConcurrencyKeysMax {
			full.ConcurrencyKeys = append(full.ConcurrencyKeys, &pb.ConcurrencyKey{
				Key: fmt.Sprint(i), Max: 9,
			})
		}
		head, next := w.submit(w.acme, full), w.submit(w.acme, inSequence("s"))
		l := w.wantNext("w1", head)
		w.mustCancelJob(head)
		w.failover()
		w.wantNext("w2", w.submit(w.acme, inSequence("other")))
		if x := w.explain(next); x.GetReason() != pb.WaitReason_WAIT_REASON_SEQUENCE {
			t.Errorf("explained as %v", x)
		}
		w.finish("w1", released(l, &pb.Release{}))
		w.wantNext("w3", next)
		w.checkInvariants()
	})
}

// A job's wait, which SLOs count, starts when it becomes the head.
func TestTimeInASequenceDoesNotCountAsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		head := inSequence("s")
		head.Delay = durationpb.New(time.Hour)
		r := w.submitList(head, inSequence("s"))
		time.Sleep(time.Minute)
		w.mustCancelJob(r[0].GetJobId())
		time.Sleep(time.Second)
		w.wantNext("w", r[1].GetJobId())
		if got := w.job(w.acme, r[1].GetJobId()).GetWait().GetTotal().AsDuration(); got.Round(
			time.Second) != time.Second {
			t.Errorf("the job waited %v, want 1s", got)
		}
	})
}

func TestRejectionStopsTheRestOfTheSequence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		policy := policyWith("acme", nil)
		policy.BacklogBytesMax = 20_000
		w.storePolicy(policy)
		invalid, large, known := inSequence("a"), inSequence("b"), inSequence("b")
		invalid.Operation, known.IdempotencyKey = "not valid", "k"
		large.Payload = jsonPayload(`"` + strings.Repeat("x", 10_000) + `"`)
		w.submit(w.acme, known)
		w.submit(w.acme, &pb.JobSpec{Operation: "op", Class: batch, Payload: large.GetPayload()})
		r := w.submitList(inSequence("a"), invalid, large, inSequence("a"), inSequence("b"), known,
			inSequence("c"))
		var reasons []string
		for _, x := range r {
			reasons = append(reasons, x.GetRejection().GetReason())
		}
		const behind = ordering.ReasonEarlierRejected
		if !slices.Equal(reasons,
			[]string{"", "BAD_FIELD", "BACKLOG_BYTES_MAX", behind, behind, "", ""}) {
			t.Fatalf("the reasons are %q", reasons)
		}
		if r[3].GetRejection().GetRetryAfter() != nil ||
			r[4].GetRejection().GetRetryAfter() == nil {
			t.Errorf("only a job behind a temporary rejection may be retried: %v", r[3:5])
		}
	})
}

// A gateway resends only the jobs that have a lane error, so a job behind an invalid one gets none.
func TestMovingLaneRedirectsWholeSequences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		p.stage(batch)
		p.track(batch)
		p.fence(batch)
		invalid := inSequence("a")
		invalid.Operation = ""
		r := p.cells[0].submitList(invalid, inSequence("a"), inSequence("b"), inSequence("b"))
		for i, want := range []string{
			"BAD_FIELD", ordering.ReasonEarlierRejected, "MOVING", "MOVING",
		} {
			if got := r[i].GetRejection().GetReason(); got != want {
				t.Errorf("job %d got %q, want %s", i, got, want)
			}
		}
	})
}

func TestUniqueJobIsKeptUntilItStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.storePolicy(policyWith("acme", map[tenancy.Term]int64{
			tenancy.TermSubmitRate: 1, tenancy.TermSubmitBurst: 2,
		}))
		job := &pb.JobSpec{Operation: "op", UniqueKey: "doc"}
		r := append(w.submitList(job, job, job, job), w.submitList(job, job)...)
		for i, x := range r {
			if x.GetJobId() != r[0].GetJobId() || x.GetDuplicate() != (i > 0) {
				t.Fatalf("submission %d got %v", i, x)
			}
		}
		w.wantNext("w1", r[0].GetJobId())
		again := w.submitList(job, job)
		w.wantNext("w2", again[1].GetJobId())
		w.checkInvariants()
	})
}

// With a worker waiting, only the last of the replacements in one entry may start.
func TestReplacementsShareAnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		job := &pb.JobSpec{Operation: "op", UniqueKey: "doc", UniquePolicy: replace}
		var got []*pb.JobLease
		polled := inBackground(func() error { got = w.wantGranted("w", 1); return nil })
		synctest.Wait()
		r := w.submitList(job, job, job)
		if err := <-polled; err != nil {
			t.Fatal(err)
		}
		old := w.wantState(w.acme, r[1].GetJobId(), engine.Cancelled)
		if got[0].GetJobId() != r[2].GetJobId() || old.GetReplacedByJobId() != r[2].GetJobId() ||
			r[2].GetReplacedJobId() != old.GetId() ||
			old.GetRetention().AsDuration() != engine.ReplacedRetention {
			t.Errorf("%v started after %v; a replaced job is %v", got[0], r, old)
		}
		w.wantRetryRejected(&pb.RetryJobRequest{JobId: old.GetId()},
			cellserver.ReasonWrongState, "")
		w.checkInvariants()
	})
}

// A replacement that is already queued when the job becomes ready must not keep it from starting.
func TestConstantReplacementsStarveNoJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		job := func() *pb.JobSpec {
			return &pb.JobSpec{Operation: "op", UniqueKey: "doc", UniquePolicy: replace}
		}
		polled := inBackground(func() error { w.wantGranted("w", 1); return nil })
		synctest.Wait()
		release := w.log.hold()
		var first, second *pb.SubmitResult
		one := inBackground(func() error { first = w.submitList(job())[0]; return nil })
		synctest.Wait()
		two := inBackground(func() error { second = w.submitList(job())[0]; return nil })
		synctest.Wait()
		release()
		_, _, _ = <-one, <-two, <-polled
		w.wantState(w.acme, first.GetJobId(), engine.Leased)
		if second.GetReplacedJobId() != "" {
			t.Errorf("the second submission got %v", second)
		}
	})
}

func TestDebouncingEndsAtTenDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		job := &pb.JobSpec{
			Operation: "op", UniqueKey: "doc", UniquePolicy: replace,
			Delay: durationpb.New(3 * time.Second),
		}
		var last string
		for range 15 {
			last = w.submit(w.acme, job)
			time.Sleep(2*time.Second - time.Millisecond)
			w.wantState(w.acme, last, engine.Delayed)
		}
		time.Sleep(100 * time.Millisecond)
		w.wantState(w.acme, last, engine.Ready)
	})
}

func TestOrderingFieldsAreChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, minute := startCell(t, nil), durationpb.New(time.Minute)
		for _, c := range []struct {
			field string
			job   *pb.JobSpec
		}{
			{"sequence", &pb.JobSpec{Sequence: strings.Repeat("s", 129)}},
			{"unique_key", &pb.JobSpec{UniqueKey: "a\n"}},
			{"unique_key", &pb.JobSpec{UniqueKey: "u", BatchId: "b"}},
			{"unique_key", &pb.JobSpec{UniqueKey: "u", After: &pb.After{BatchIds: []string{"b"}}}},
			{"unique_policy", &pb.JobSpec{UniquePolicy: replace}},
			{"unique_policy", &pb.JobSpec{UniqueKey: "u", UniquePolicy: 9}},
			{"delay_max", &pb.JobSpec{UniqueKey: "u", DelayMax: minute}},
			{
				"delay_max",
				&pb.JobSpec{
					UniqueKey: "u", UniquePolicy: replace,
					DelayMax: durationpb.New(time.Second), Delay: minute,
				},
			},
		} {
			c.job.Operation = "op"
			_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{Job: c.job})
			wantRejection(t, c.job.String(), err, connect.CodeInvalidArgument,
				"BAD_FIELD", "job."+c.field)
		}
	})
}

func TestNegativeDelayCountsAsNone(t *testing.T) {
	const century = 100 * 365 * 24 * time.Hour
	for _, delay := range []time.Duration{-1, -5 * time.Millisecond, -century} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			reminder := func(delay time.Duration) *pb.JobSpec {
				return &pb.JobSpec{
					Operation: "op", UniqueKey: "u", UniquePolicy: replace,
					Delay: durationpb.New(delay),
				}
			}
			w.submitList(reminder(time.Hour))

			plain := &pb.JobSpec{Operation: "op", Delay: durationpb.New(delay)}
			for _, r := range w.submitList(plain, reminder(delay)) {
				if r.GetState() != pb.JobState_JOB_STATE_READY {
					t.Errorf("a delay of %v: got %v, want a ready job", delay, r)
				}
			}
		})
	}
}
