package engine_test

import (
	"encoding/binary"
	"encoding/json"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/e2e/testenv"
)

func linkSeeds() uint64 { return testenv.Size[uint64](4, 24) }

// linked returns the submission of the n-th job.
func linked(n int, k *engine.Links) *engine.SubmitFact {
	f := &engine.SubmitFact{
		ID: cell.JobID{0: 2}, Tenant: "acme", Class: cell.ClassBatch, Packed: true,
	}
	binary.BigEndian.PutUint64(f.ID[8:], uint64(n))
	f.Spec = engine.Spec{
		Operation: "op", Retry: engine.Retry{AttemptsMax: 3}, Retention: time.Hour, Links: k,
	}
	return f
}

func goldenCallback() engine.Callback {
	return engine.Callback{URL: "https://example.com", Secret: "s", AttemptsMax: 3}
}

func withGoldenLinks(spec engine.Spec) engine.Spec {
	spec.Links = &engine.Links{
		Batch: "b", After: []engine.Dependency{{Job: cell.JobID{1, 15: 2}}, {Batch: "c"}},
		When: engine.WhenEnded, Callback: goldenCallback(), Pending: 2, Newest: 4, RuledOut: "r",
	}
	return spec
}

func linkCell(t testing.TB) *testCell {
	x := newTestCell(t, currentLimits())
	x.must(&engine.PolicyFact{Policy: cellPolicy()})
	return x
}

func afterJob(id cell.JobID) *engine.Links {
	return &engine.Links{After: []engine.Dependency{{Job: id}}}
}

// One finished job releases thousands. No entry exceeds its work limit, and a later release is not
// served last.
func TestReleaseIsBounded(t *testing.T) {
	const waiters = 3000
	x := linkCell(t)
	first, other := x.submit(""), x.submit("")
	facts := []engine.Fact{linked(0, afterJob(other))}
	for n := range waiters {
		facts = append(facts, linked(n+1, afterJob(first)))
	}
	x.entry(&engine.Entry{Facts: facts})
	x.run(first)
	x.run(other)
	j := x.s.Job(linked(0, nil).ID)
	if j.State != engine.Ready || x.s.Count(engine.Ready) > waiters/2 {
		t.Fatalf("the other job's waiter is %v, with %d ready", j.State, x.s.Count(engine.Ready))
	}
	for x.s.Count(engine.Delayed) > 0 {
		x.now = x.s.NextTimer()
		a := x.entry(&engine.Entry{})
		if len(a.Woken) == 0 || len(a.Woken) > x.s.Limits().TimersPerEntryMax {
			t.Fatalf("an entry woke %d", len(a.Woken))
		}
	}
}

func TestBlockedJobKeepsItsTimes(t *testing.T) {
	x := linkCell(t)
	first := x.submit("")
	late, early := linked(1, afterJob(first)), linked(2, afterJob(first))
	late.Spec.NotBefore, early.Spec.Deadline = start+20*second, start+5*second
	x.must(late)
	x.must(early)
	want := func(id cell.JobID, state engine.JobState) {
		t.Helper()
		x.entry(&engine.Entry{})
		if x.s.Job(id).State != state {
			t.Errorf("%v is %v, want %v", id, x.s.Job(id).State, state)
		}
	}
	x.now += 10 * second
	want(early.ID, engine.Expired)
	x.run(first)
	want(late.ID, engine.Delayed)
	x.now += 10 * second
	want(late.ID, engine.Ready)
}

// A batch is removed by its retention, and a later one of its id does not count its jobs.
func TestBatchRetention(t *testing.T) {
	x := linkCell(t)
	create := &engine.BatchFact{Lane: testLane, ID: "b", Retention: time.Minute}
	x.must(create)
	job := linked(1, &engine.Links{Batch: "b"})
	x.must(job)
	x.now += 100 * second
	x.must(&engine.CancelFact{ID: job.ID, Tenant: "acme"})
	if at := x.s.NextTimer(); at != x.now+60*second {
		t.Fatalf("the batch is removed %v after its last job, want 60 s", at.Sub(x.now))
	}
	x.now += 60 * second
	x.mustReject(linked(2, &engine.Links{Batch: "b"}), engine.ErrBatchUnknown)
	x.must(create)
	x.must(&engine.RetryFact{ID: job.ID, Tenant: "acme"})
	x.run(job.ID)
	if b, _ := x.s.Lane(testLane).Batch("b"); b.Jobs != 0 || b.Live() != 0 || b.Failures() != 0 {
		t.Errorf("the new batch is %+v", b)
	}
}

func TestBatchPace(t *testing.T) {
	x := linkCell(t)
	x.must(&engine.BatchFact{Lane: testLane, ID: "b", Retention: time.Hour})
	for n := range 200 {
		x.must(linked(n, &engine.Links{Batch: "b"}))
	}
	next := 0
	for _, phase := range []struct {
		jobs        int
		each        cell.Instant
		least, most float64
	}{{1, second, 0, 0}, {99, second / 10, 8, 11}, {90, 2 * second, 0.45, 0.6}} {
		for range phase.jobs {
			x.now += phase.each
			x.run(linked(next, nil).ID)
			next++
		}
		b, _ := x.s.Lane(testLane).Batch("b")
		if b.Pace(x.now) < phase.least || b.Pace(x.now) > phase.most {
			t.Errorf("after %d jobs the pace is %v, want %v to %v",
				next, b.Pace(x.now), phase.least, phase.most)
		}
	}
}

func TestPostLife(t *testing.T) {
	const awkward = "a \"quoted\" \\ line\n\x01 of größe"
	x := linkCell(t)
	f := linked(1, &engine.Links{
		Callback: engine.Callback{URL: "https://a.example:8/x?y", AttemptsMax: 2},
	})
	f.Spec.Content = engine.Parts{
		Labels: []engine.Label{{Name: "a", Value: `"`}, {Name: "b"}},
	}.Pack()
	x.must(f)
	x.must(&engine.GrantFact{ID: f.ID})
	x.must(&engine.OutcomeFact{
		ID: f.ID, Token: x.s.Job(f.ID).Lease.Token, Kind: engine.OutcomeFatal, Error: awkward,
	})
	post := x.s.Lane(testLane).After(1)
	var body struct {
		Type, Tenant string
		Job          struct {
			ID, State, Error string
			Labels           map[string]string
		}
	}
	err := json.Unmarshal(post.Spec.Content.Parts().Payload.Data, &body)
	if j := body.Job; err != nil || body.Type != "job.ended" || body.Tenant != "acme" ||
		j.ID != f.ID.String() || j.State != "failed" || j.Error != awkward || j.Labels["a"] != `"` {
		t.Fatalf("%+v, %v", body, err)
	}
	if r := x.do(&engine.GrantFact{ID: post.ID}); r.Err == nil || !x.s.Posting() {
		t.Fatalf("a callback was granted, or is not due: %+v", r)
	}
	x.must(&engine.PostFact{ID: post.ID, Error: "503", WakeAt: x.now + second})
	x.mustReject(&engine.PostFact{ID: post.ID}, engine.ErrLeaseStale)
	x.mustReject(&engine.PostFact{ID: f.ID, Attempt: 1}, engine.ErrLeaseStale)
	if x.s.Posting() {
		t.Fatal("the webhook is due during its backoff")
	}
	x.now += second
	x.entry(&engine.Entry{})
	if !x.s.Posting() {
		t.Fatal("the webhook is not due after its backoff")
	}
	states := []engine.JobState{
		x.must(&engine.PostFact{
			ID: post.ID, Attempt: 1, Error: "503", WakeAt: x.now + second,
		}).State,
		x.must(&engine.RetryFact{ID: post.ID, Tenant: "acme"}).State,
		x.must(&engine.PostFact{ID: post.ID, Attempt: 2}).State,
	}
	want := []engine.JobState{engine.Failed, engine.Delayed, engine.Succeeded}
	if !slices.Equal(states, want) ||
		x.s.JobCount() != 2 {
		t.Errorf("states %v, want %v; %d jobs", states, want, x.s.JobCount())
	}
}

// FuzzLinks gives the state any bytes as an object of the kind batch, and as an entry.
func FuzzLinks(f *testing.F) {
	k := &engine.Links{Batch: "b", After: []engine.Dependency{{Job: cell.JobID{1}}, {Batch: "c"}}}
	k.Callback = engine.Callback{URL: "http://a", Secret: "s", AttemptsMax: 1}
	f.Add("b", make([]byte, 220), engine.AppendEntry(nil, &engine.Entry{Facts: []engine.Fact{
		&engine.BatchFact{Lane: testLane, ID: "c"},
		&engine.BatchFact{Lane: testLane, ID: "c", Close: true},
		linked(1, k), &engine.PostFact{ID: cell.JobID{1}, Error: "e"},
	}}))
	f.Add("~"+cell.JobID{1}.String(), []byte{5}, []byte{})
	f.Fuzz(func(t *testing.T, id string, data, entry []byte) {
		x := linkCell(t)
		x.do(&engine.ObjectFact{
			Lane: testLane, Kind: engine.ObjectBatch, ID: id, Data: data, Due: start + 1,
		})
		if e, err := engine.DecodeEntry(entry); err == nil {
			x.entry(e)
		}
		x.now += second
		x.entry(&engine.Entry{})
	})
}

// BenchmarkLinks runs FAIRLEAD_LINKED_JOBS jobs in entries of 64: plain ones, those of one batch,
// those with a callback, and those that all wait for one job.
func BenchmarkLinks(b *testing.B) {
	jobs, err := strconv.Atoi(os.Getenv("FAIRLEAD_LINKED_JOBS"))
	if err != nil {
		jobs = 20_000
	}
	tell := engine.Callback{URL: "https://example.com/hook", Secret: strings.Repeat("s", 32)}
	for _, c := range []struct {
		name  string
		links *engine.Links
	}{
		{"plain", nil},
		{"batch", &engine.Links{Batch: "b"}},
		{"callback", &engine.Links{Callback: tell}},
		{"after", afterJob(linked(jobs, nil).ID)},
	} {
		b.Run(c.name, func(b *testing.B) {
			var took []time.Duration
			for b.Loop() {
				took = runLinked(b, jobs, c.links)
			}
			slices.Sort(took)
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*jobs), "ns/job")
			b.ReportMetric(float64(took[len(took)*99/100].Microseconds()), "p99-µs/entry")
		})
	}
}

// runLinked takes jobs through their lives, and returns how long each entry took.
func runLinked(b *testing.B, jobs int, k *engine.Links) (took []time.Duration) {
	x := linkCell(b)
	apply := func(facts ...engine.Fact) {
		x.index++
		x.now++
		began := b.Elapsed()
		a := x.s.Apply(x.index, &engine.Entry{Time: x.now, Facts: facts})
		took = append(took, b.Elapsed()-began)
		if len(facts) > 0 && a.Results[0].Err != nil {
			b.Fatal(a.Results[0].Err)
		}
	}
	each := func(fact func(n int) engine.Fact) {
		for from := 0; from < jobs; from += 64 {
			var facts []engine.Fact
			for n := from; n < min(jobs, from+64); n++ {
				facts = append(facts, fact(n))
			}
			apply(facts...)
		}
	}
	gate := linked(jobs, nil)
	apply(&engine.BatchFact{Lane: testLane, ID: "b", Retention: time.Hour}, gate)
	each(func(n int) engine.Fact { return linked(n, k) })
	apply(&engine.GrantFact{ID: gate.ID})
	apply(&engine.OutcomeFact{
		ID: gate.ID, Token: x.s.Job(gate.ID).Lease.Token, Kind: engine.OutcomeSuccess,
	})
	for x.s.Count(engine.Delayed) > 0 {
		apply()
	}
	each(func(n int) engine.Fact { return &engine.GrantFact{ID: linked(n, nil).ID} })
	each(func(n int) engine.Fact {
		j := x.s.Job(linked(n, nil).ID)
		return &engine.OutcomeFact{ID: j.ID, Token: j.Lease.Token, Kind: engine.OutcomeSuccess}
	})
	return took
}
