package engine_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// ordered returns the submission of the n-th job, as a cell server prepares it.
func ordered(n int, o engine.Ordering) *engine.SubmitFact {
	f := linked(n, &engine.Links{Ordering: o})
	if o.Sequence != "" {
		f.Spec.Keys = []cell.ConcurrencyKey{engine.SequenceKey(f.Class, o.Sequence)}
	}
	return f
}

// orderedJob is a job of the naive model, which keeps all jobs in one list by their last submission
// or retry.
type orderedJob struct {
	engine.Ordering

	id                       cell.JobID
	operation                cell.Operation
	state                    engine.JobState // Delayed includes Ready
	started, replaced        bool
	first, wakeAt, expiresAt cell.Instant
	failures                 int
}

// orderRun drives a lane at random, through the snapshots and moves of a linkRun.
type orderRun struct {
	*linkRun

	jobs []*orderedJob
}

func (r *orderRun) waiting(like *orderedJob) *orderedJob {
	for _, j := range r.jobs {
		if j.Unique != "" && j.Unique == like.Unique && j.operation == like.operation &&
			!j.started && !j.state.Ended() {
			return j
		}
	}
	return nil
}

// submit applies an entry with several submissions, which may share a key.
func (r *orderRun) submit() {
	var facts []engine.Fact
	var want []engine.Result
	now := r.now + 1
	for range 1 + r.random.IntN(3) {
		r.ids++
		f := ordered(r.ids, engine.Ordering{
			Sequence: []string{"", "a", "a", "b"}[r.random.IntN(4)],
		})
		k := f.Spec.Links
		if k.Sequence == "" || r.random.IntN(3) == 0 {
			k.Unique, k.Replace = fmt.Sprint("u", r.random.IntN(2)), r.random.IntN(2) == 0
		}
		if r.random.IntN(3) == 0 {
			f.Spec.NotBefore = now + 30*second
			k.DelayMax = time.Duration(r.random.IntN(2)) * 45 * time.Second
		}
		if r.random.IntN(8) == 0 {
			f.Spec.Deadline = now + 50*second
		}
		f.Spec.Operation = []cell.Operation{"x", "y"}[r.random.IntN(2)]
		f.Spec.Priority = r.random.Int32N(2)
		facts, want = append(facts, f), append(want, r.accept(f, now))
	}
	for i, got := range r.step(facts...).Results {
		got.State = 0
		if got != want[i] {
			r.t.Fatalf("the result is %+v, in the model %+v", got, want[i])
		}
	}
}

func (r *orderRun) accept(f *engine.SubmitFact, now cell.Instant) engine.Result {
	j := &orderedJob{
		Ordering: f.Spec.Links.Ordering, id: f.ID, operation: f.Spec.Operation,
		state: engine.Delayed, first: now, wakeAt: f.Spec.NotBefore, expiresAt: f.Spec.Deadline,
	}
	result := engine.Result{JobID: j.id}
	if old := r.waiting(j); old != nil && !j.Replace {
		r.seen["kept"]++
		return engine.Result{JobID: old.id, Duplicate: true}
	} else if old != nil {
		old.state, old.replaced, j.first = engine.Cancelled, true, min(old.first, now)
		result.Replaced = old.id
	}
	if limit := j.first.Add(j.DelayMax); j.DelayMax > 0 && limit < j.wakeAt {
		j.wakeAt = limit
		r.seen["capped"]++
	}
	r.jobs = append(r.jobs, j)
	return result
}

// advance moves a job from its current state to the next.
func (r *orderRun) advance(j *orderedJob) {
	job := r.s.Job(j.id)
	switch {
	case job == nil || job.State == engine.Succeeded:
	case job.State.Ended():
		r.retry(j)
	case r.random.IntN(8) == 0:
		r.step(&engine.CancelFact{ID: j.id, Tenant: "acme"})
		j.state = engine.Cancelled
	case job.State == engine.Ready:
		r.step(&engine.GrantFact{ID: j.id})
		j.state, j.started = engine.Leased, true
	case job.State == engine.Leased:
		f := &engine.OutcomeFact{ID: j.id, Token: job.Lease.Token, Kind: engine.OutcomeSuccess}
		j.state = engine.Succeeded
		switch r.random.IntN(4) {
		case 0:
			f.Kind, j.state = engine.OutcomeLoss, engine.Delayed
		case 1:
			f.Kind, f.WakeAt, j.state = engine.OutcomeFailure, r.now+30*second, engine.Delayed
			j.failures++
			if j.failures == 3 {
				j.state = engine.Failed
			}
		}
		j.wakeAt = f.WakeAt
		r.step(f)
	}
}

func (r *orderRun) retry(j *orderedJob) {
	notBefore := r.s.Job(j.id).Spec.NotBefore
	err := r.step(&engine.RetryFact{
		ID: j.id, Tenant: "acme", KeepConditions: true,
		Overrides: engine.RetryOverrides{DropDeadline: true},
	}).Results[0].Err
	if refused := j.replaced || !j.started && r.waiting(j) != nil; refused != (err != nil) {
		r.t.Fatalf("retrying %+v: %v", j, err)
	} else if refused {
		r.seen["retry rejected"]++
		return
	}
	j.state, j.failures, j.expiresAt, j.wakeAt = engine.Delayed, 0, 0, notBefore
	r.jobs = append(slices.DeleteFunc(r.jobs, func(x *orderedJob) bool { return x == j }), j)
	r.seen["retried"]++
}

func (r *orderRun) compare() {
	r.t.Helper()
	taken := map[string]bool{}
	for _, j := range r.jobs {
		if j.state == engine.Delayed && j.expiresAt != 0 && j.expiresAt <= r.s.Time() {
			j.state = engine.Expired
			r.seen["expired"]++
		}
		got, want, now := r.ends[j.id], j.state, r.s.Time()
		if job := r.s.Job(j.id); job != nil {
			got = job.State
		}
		if got == engine.Ready {
			now += second / 1000 // it stays ready if a move then set the clock back
		}
		if want == engine.Delayed && !taken[j.Sequence] && j.wakeAt <= now {
			want = engine.Ready
		}
		taken[j.Sequence] = taken[j.Sequence] || j.Sequence != "" && !want.Ended()
		if got != want {
			r.t.Fatalf("%+v is %v, in the model %v", j, got, want)
		}
	}
}

func TestOrderingAgainstModel(t *testing.T) {
	t.Parallel()
	seen := map[string]int{}
	for seed := range linkSeeds() {
		r := &orderRun{linkRun: newLinkRun(t, seed, seen)}
		for range 120 {
			switch n := r.random.IntN(10); {
			case n < 2 || len(r.jobs) == 0:
				r.submit()
			case n == 2:
				r.now += 23 * second
			case n < 6:
				r.advance(r.jobs[r.random.IntN(len(r.jobs))])
			default: // the oldest unfinished job, so that sequences move
				r.advance(r.jobs[max(0,
					slices.IndexFunc(r.jobs, func(j *orderedJob) bool {
						return !j.state.Ended()
					}))])
			}
			r.disturb()
			r.now += second / 1000 // a move sets the clock back
			r.drain()
			r.compare()
		}
	}
	for _, want := range []string{"kept", "capped", "retried", "retry rejected", "expired"} {
		if seen[want] == 0 {
			t.Errorf("no run had: %s", want)
		}
	}
}

// A copy gets a retried job before the jobs that now precede it, and its own later jobs go behind.
func TestImportKeepsThePlacesOfRetriedJobs(t *testing.T) {
	r := newLinkRun(t, 2, map[string]int{})
	o := engine.Ordering{Sequence: "s"}
	a, b, c := ordered(1, o), ordered(2, o), ordered(3, o)
	r.step(a, b, &engine.CancelFact{ID: a.ID, Tenant: "acme"}, &engine.RetryFact{
		ID: a.ID, Tenant: "acme",
	})
	r.move()
	r.step(c)
	for _, f := range []*engine.SubmitFact{b, a, c} {
		r.drain()
		if r.s.Count(engine.Ready) != 1 || r.s.Job(f.ID).State != engine.Ready {
			t.Fatalf("%v is %v, with %d ready", f.ID, r.s.Job(f.ID).State, r.s.Count(engine.Ready))
		}
		r.run(f.ID)
	}
}

func TestRepeatedSubmissionReplacesNothing(t *testing.T) {
	x := linkCell(t)
	o := engine.Ordering{Unique: "u", Replace: true}
	old, newer, repeat := ordered(1, o), ordered(2, o), ordered(3, o)
	old.Spec.Key, repeat.Spec.Key = "k", "k"
	x.must(old)
	x.must(newer)
	x.now += cell.Instant(engine.ReplacedRetention)
	x.entry(&engine.Entry{})
	if x.s.Job(old.ID) != nil {
		t.Error("the replaced job outlived its retention")
	}
	r := x.do(repeat)
	if !r.Duplicate || r.JobID != old.ID || x.s.Job(newer.ID).State != engine.Ready {
		t.Errorf("the repeat got %+v, and the newer job is %v", r, x.s.Job(newer.ID).State)
	}
}

func TestReplacedJobsSpareTheHistory(t *testing.T) {
	limits := currentLimits()
	limits.FinishedJobsMax = 50
	x := newTestCell(t, limits)
	x.must(&engine.PolicyFact{Policy: cellPolicy()})
	for range 45 {
		x.run(x.submit(""))
	}
	var last engine.Result
	for n := range 200 {
		last = x.must(ordered(n, engine.Ordering{Unique: "u", Replace: true}))
	}
	if n := x.s.Count(engine.Succeeded); n != 45 {
		t.Errorf("%d of 45 successes are left", n)
	}
	err := x.do(&engine.RetryFact{ID: last.Replaced, Tenant: "acme"}).Err
	if !errors.As(err, new(*engine.StateError)) {
		t.Errorf("retrying a replaced job: %v", err)
	}
}

// sequencedBytes returns the heap bytes per job of a backlog in sequences, with 200 bytes of
// payload and an idempotency key as in submitPlain.
func sequencedBytes(tb testing.TB, jobs, sequences uint64) uint64 {
	c := newLargeState(tb, 0)
	content := engine.Parts{
		Payload: engine.Payload{Kind: engine.PayloadJSON, Data: make([]byte, 200)},
	}.Pack()
	before := testenv.LiveHeap()
	for n := uint64(0); n < jobs; {
		e := engine.Entry{Time: c.now}
		for ; n < jobs && len(e.Facts) < 500; n++ {
			f := ordered(0, engine.Ordering{Sequence: fmt.Sprint("account-", n%sequences)})
			f.ID, f.Spec.Key, f.Spec.Content = largeStateJobID(n), fmt.Sprintf("%026d", n), content
			e.Facts = append(e.Facts, f)
		}
		c.decoded(engine.AppendEntry(nil, &e), len(e.Facts))
	}
	each := (uint64(testenv.LiveHeap()) - uint64(before)) / jobs
	if _, counted := c.s.Live(); uint64(counted) < each*jobs {
		tb.Errorf("a job takes %d bytes, but counts as %d", each, uint64(counted)/jobs)
	}
	return each
}

func TestSequencedJobsShareTheirSettings(t *testing.T) {
	if each := sequencedBytes(t, 20_000, 200); each > 520 {
		t.Errorf("a job waiting in a sequence uses %d bytes, want at most 520", each)
	}
	sequencedBytes(t, 5000, 5000)
}

// BenchmarkSequencedMemory reports the state's memory for a million jobs in 10,000 sequences.
func BenchmarkSequencedMemory(b *testing.B) {
	for b.Loop() {
		b.ReportMetric(float64(sequencedBytes(b, 1_000_000, 10_000)), "B/job")
	}
}
