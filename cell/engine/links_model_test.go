package engine_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// naiveJob and naiveBatch never discard data. naiveLinks.settle rescans all of it until nothing
// changes.
type naiveJob struct {
	id      cell.JobID
	state   engine.JobState
	links   engine.Links
	pending []engine.Dependency
}

type naiveBatch struct {
	closed, done, callback bool
	cancelled              bool
	members                []*naiveJob
	followed               [3]bool
}

type naiveLinks struct {
	jobs    []*naiveJob
	batches map[string]*naiveBatch
	posts   map[string]int // counts by subject
}

func (m *naiveLinks) job(id cell.JobID) *naiveJob {
	return m.jobs[slices.IndexFunc(m.jobs, func(j *naiveJob) bool { return j.id == id })]
}

func (b *naiveBatch) count(is func(engine.JobState) bool) (n int64) {
	for _, j := range b.members {
		if is(j.state) {
			n++
		}
	}
	return n
}

func endedUnsuccessfully(s engine.JobState) bool { return s.Ended() && s != engine.Succeeded }

func (m *naiveLinks) end(j *naiveJob, state engine.JobState) {
	j.state = state
	if j.links.Callback.URL != "" {
		m.posts[j.id.String()]++
	}
}

// verdict reports whether a dependency releases a job or rules it out.
func (m *naiveLinks) verdict(d engine.Dependency, when engine.When) (goes, never bool) {
	var over, bad bool
	if b := m.batches[d.Batch]; b != nil {
		over, bad = b.done, b.cancelled || b.count(endedUnsuccessfully) > 0
	} else {
		over, bad = m.job(d.Job).state.Ended(), endedUnsuccessfully(m.job(d.Job).state)
	}
	switch when {
	case engine.WhenFailed:
		return bad, over && !bad
	case engine.WhenSucceeded:
		return over && !bad, over && bad
	case engine.WhenEnded:
	}
	return over, false
}

func (m *naiveLinks) settle() {
	for changed := true; changed; {
		changed = false
		for id, b := range m.batches {
			done := b.closed && b.count(engine.JobState.Ended) == int64(len(b.members))
			if done && !b.done && b.callback {
				m.posts[id]++
			}
			changed, b.done = changed || b.done != done, done
		}
		for _, j := range m.jobs {
			if j.state != engine.Delayed {
				continue
			}
			ruledOut := false
			j.pending = slices.DeleteFunc(j.pending, func(d engine.Dependency) bool {
				goes, never := m.verdict(d, j.links.When)
				ruledOut = ruledOut || never
				return goes
			})
			if ruledOut {
				m.end(j, engine.Cancelled)
				changed = true
			} else if len(j.pending) == 0 {
				j.state = engine.Ready
			}
		}
	}
}

// linkRun drives a lane at random. Between any two entries, even with waiters partly released, the
// lane may be restored or migrated to a cell whose clock is behind.
type linkRun struct {
	*testCell

	random *rand.Rand
	limits engine.Limits
	epoch  cell.Epoch
	twin   *engine.State // has had the same entries since the last move, and was never restored
	model  naiveLinks
	ends   map[cell.JobID]engine.JobState
	seen   map[string]int
}

func newLinkRun(t *testing.T, seed uint64, seen map[string]int) *linkRun {
	limits := engine.DefaultLimits()
	limits.TimersPerEntryMax = 1 + int(seed%3)
	limits.FinishedJobsMax = []int64{1, 4, 1000, 1000}[seed%4]
	r := &linkRun{
		testCell: newTestCell(t, limits), random: rand.New(rand.NewPCG(seed, 1)),
		limits: limits, epoch: 1,
		model: naiveLinks{batches: map[string]*naiveBatch{}, posts: map[string]int{}},
		ends:  map[cell.JobID]engine.JobState{}, seen: seen,
	}
	r.must(&engine.PolicyFact{Policy: cellPolicy()})
	r.twin = r.restored(snapshotOf(t, r.s))
	return r
}

func (r *linkRun) restored(snapshot []byte) *engine.State {
	s, err := engine.Restore(r.limits, bytes.NewReader(snapshot))
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

// step applies one entry, with a snapshot under way that must not show it.
func (r *linkRun) step(facts ...engine.Fact) engine.Applied {
	r.t.Helper()
	r.now++
	before := r.s.Hash()
	walk, err := r.s.BeginSnapshot()
	if err != nil {
		r.t.Fatal(err)
	}
	a := r.entry(&engine.Entry{Facts: facts})
	r.twin.Apply(r.index, &engine.Entry{Time: r.now, Facts: facts})
	var snapshot []byte
	for err == nil {
		snapshot, err = walk.Next(snapshot)
	}
	if r.restored(snapshot).Hash() != before || r.twin.Hash() != r.s.Hash() {
		r.t.Fatal("a snapshot or a replica differs")
	}
	r.observe(a)
	return a
}

func (r *linkRun) busy() bool { at := r.s.NextTimer(); return at != 0 && at < r.now+10*second }

func (r *linkRun) disturb() {
	switch n := r.random.IntN(40); {
	case n < 6:
		r.s = r.restored(snapshotOf(r.t, r.s))
	case n == 6, n < 20 && r.busy():
		r.move()
	}
}

func (r *linkRun) move() {
	if r.busy() {
		r.seen["moved while telling"]++
	}
	to := newTestCell(r.t, r.limits)
	to.ids, to.now = r.ids, r.now-5
	r.step(&engine.TrackFact{Lane: testLane, Move: siteMove, Off: true},
		&engine.TrackFact{Lane: testLane, Move: siteMove})
	r.epoch += 3
	to.must(cellStage(r.epoch - 2))
	r.copyTo(to)
	r.step() // these changes overwrite the copied records
	r.must(cellMode(cell.ModeFenced, r.epoch-1, 0))
	r.copyTo(to)
	var sums [2][32]byte
	for i, s := range []*engine.State{r.s, to.s} {
		s.AdvanceDigest(testLane, 1<<20)
		digest, _ := s.Digest(testLane)
		sums[i] = digest.Sum
	}
	if sums[0] != sums[1] {
		r.t.Fatal("the digests differ")
	}
	r.testCell = to
	r.observe(r.entry(&engine.Entry{Facts: []engine.Fact{cellMode(cell.ModeOpen, r.epoch, 1000)}}))
	r.twin = r.restored(snapshotOf(r.t, r.s))
}

func (r *linkRun) observe(a engine.Applied) {
	for _, j := range a.Ended {
		r.ends[j.ID] = j.State
	}
}

func (r *linkRun) batchName() string { return fmt.Sprint("b", r.random.IntN(5)) }

func (r *linkRun) callback() engine.Callback {
	if r.random.IntN(4) > 0 {
		return engine.Callback{}
	}
	c := engine.Callback{URL: "https://example.com/hook", Secret: "s", AttemptsMax: 2}
	if r.random.IntN(2) == 0 {
		c.Authorization, c.SecondSecret = "Bearer a", "t"
	}
	return c
}

// known returns one of the latest jobs that the state still has, or nil.
func (r *linkRun) known() *naiveJob {
	if jobs := r.model.jobs; len(jobs) > 0 {
		if j := jobs[len(jobs)-1-r.random.IntN(min(len(jobs), 12))]; r.s.Job(j.id) != nil {
			return j
		}
	}
	return nil
}

// links returns links at random, and whether the model accepts a job with them.
func (r *linkRun) links() (k engine.Links, accepted bool) {
	k.When, k.Callback, accepted = engine.When(r.random.IntN(2)), r.callback(), true
	if r.random.IntN(2) == 0 {
		k.Batch = r.batchName()
		b := r.model.batches[k.Batch]
		accepted = b != nil && !b.closed
	}
	if r.random.IntN(4) == 0 {
		name := r.batchName()
		b := r.model.batches[name]
		k.After, accepted = []engine.Dependency{{Batch: name}}, accepted && b != nil && b.closed
		k.Follows = r.random.IntN(2) == 0
		if k.Follows {
			k.When = engine.When(r.random.IntN(3))
			return k, accepted && !b.followed[k.When]
		}
	}
	for range r.random.IntN(3) {
		if j := r.known(); j != nil && !slices.Contains(k.After, engine.Dependency{Job: j.id}) {
			k.After = append(k.After, engine.Dependency{Job: j.id})
		}
	}
	return k, accepted
}

// childLinks returns the links of a job that one of the latest members of a batch adds, possibly
// with a stale token or to another batch, and whether the model accepts it.
func (r *linkRun) childLinks(parent *naiveJob) (k engine.Links, accepted bool) {
	token := r.s.Job(parent.id).Lease.Token
	k = engine.Links{
		Batch: parent.links.Batch, Parent: &engine.Parent{Job: parent.id, Token: token},
	}
	switch r.random.IntN(8) {
	case 0:
		k.Parent.Token.Attempt--
	case 1:
		k.Batch = r.batchName()
	}
	b := r.model.batches[k.Batch]
	accepted = parent.state == engine.Leased && k.Parent.Token == token &&
		k.Batch == parent.links.Batch && !b.cancelled
	r.seen[fmt.Sprint("child ", accepted, " of closed ", b != nil && b.closed)]++
	return k, accepted
}

func (r *linkRun) submitLinked(k engine.Links, accepted bool) {
	r.ids++
	f := linked(r.ids, &k)
	result := r.step(f).Results[0]
	if (result.Err == nil && !result.Duplicate) != accepted {
		r.t.Fatalf("%+v: %+v, but the model accepts it: %v", k, result, accepted)
	}
	if !accepted {
		return
	}
	j := &naiveJob{id: f.ID, state: engine.Delayed, links: k, pending: slices.Clone(k.After)}
	r.model.jobs = append(r.model.jobs, j)
	if b := r.model.batches[k.Batch]; b != nil {
		b.members = append(b.members, j)
	}
	if k.Follows {
		r.model.batches[k.After[0].Batch].followed[k.When] = true
		r.seen[fmt.Sprint("follower ", k.When)]++
	}
}

func (r *linkRun) changeBatch() {
	f := &engine.BatchFact{Lane: testLane, ID: r.batchName(), Retention: time.Hour}
	switch b := r.model.batches[f.ID]; {
	case b == nil:
		f.Callback = r.callback()
		r.model.batches[f.ID] = &naiveBatch{callback: f.Callback.URL != ""}
	case r.random.IntN(3) == 0:
		f.Close, b.closed = true, true
	case r.random.IntN(6) == 0:
		f.Cancel, b.closed, b.cancelled = true, true, b.cancelled || !b.done
		r.seen["cancel"]++
	default:
		return
	}
	if err := r.step(f).Results[0].Err; err != nil {
		r.t.Fatal(err)
	}
}

// advance moves a job from its current state to the next.
func (r *linkRun) advance(j *naiveJob) {
	switch job := r.s.Job(j.id); {
	case job.State == engine.Succeeded:
	case job.State.Ended() && j.links.Batch != "" && r.model.batches[j.links.Batch].cancelled:
		err := r.step(&engine.RetryFact{ID: j.id, Tenant: "acme"}).Results[0].Err
		if !errors.Is(err, engine.ErrBatchCancelled) {
			r.t.Fatalf("a retry in a cancelled batch: %v", err)
		}
	case job.State.Ended():
		j.pending = slices.DeleteFunc(j.pending, func(d engine.Dependency) bool {
			return d.Batch == "" && r.s.Job(d.Job) == nil
		})
		j.state = engine.Delayed
		r.step(&engine.RetryFact{ID: j.id, Tenant: "acme"})
		r.seen["retry"]++
	case r.random.IntN(8) == 0:
		r.step(&engine.CancelFact{ID: j.id, Tenant: "acme"})
		r.model.end(j, engine.Cancelled)
	case job.State == engine.Ready:
		r.step(&engine.GrantFact{ID: j.id})
		j.state = engine.Leased
	case job.State == engine.Leased && r.random.IntN(4) == 0:
		r.step(&engine.OutcomeFact{ID: j.id, Token: job.Lease.Token, Kind: engine.OutcomeFatal})
		r.model.end(j, engine.Failed)
	case job.State == engine.Leased:
		r.step(&engine.OutcomeFact{ID: j.id, Token: job.Lease.Token, Kind: engine.OutcomeSuccess})
		r.model.end(j, engine.Succeeded)
	}
}

func (r *linkRun) act() {
	switch n := r.random.IntN(10); {
	case n < 1:
		r.changeBatch()
	case n < 2 && r.random.IntN(3) == 0: // more waiters than one entry notifies
		for j, left := r.known(), 4; j != nil && left > 0 && r.s.Job(j.id) != nil; left-- {
			r.submitLinked(engine.Links{After: []engine.Dependency{{Job: j.id}}}, true)
		}
	case n < 5:
		r.submitLinked(r.links())
	default:
		j := r.known()
		if j != nil {
			r.advance(j)
		}
		if j != nil && j.links.Batch != "" && r.s.Job(j.id) != nil && r.random.IntN(2) == 0 {
			r.submitLinked(r.childLinks(j))
		}
	}
	r.disturb()
}

func (r *linkRun) drain() {
	for entries := 0; r.busy(); entries++ {
		if entries == 5000 {
			r.t.Fatalf("not idle after %d entries; a timer is due in %v",
				entries, r.s.NextTimer().Sub(r.now))
		}
		// Each move sets the clock back, so steps alone need never reach the timer.
		r.now = max(r.now, r.s.NextTimer()-1)
		r.step()
		r.disturb()
	}
}

func (r *linkRun) compare() {
	r.t.Helper()
	for _, j := range r.model.jobs {
		got := r.ends[j.id]
		if job := r.s.Job(j.id); job != nil {
			got = job.State
		}
		if got != j.state {
			r.t.Fatalf("%v with %+v is %v, in the model %v", j.id, j.links, got, j.state)
		}
	}
	l := r.s.Lane(testLane)
	for id, want := range r.model.batches {
		got, _ := l.Batch(id)
		running := want.count(func(s engine.JobState) bool { return s == engine.Leased })
		if got.Jobs != int64(len(want.members)) ||
			got.Failures() != want.count(endedUnsuccessfully) ||
			got.Jobs-got.Live() != want.count(engine.JobState.Ended) ||
			(got.Finished != 0) != want.done || (got.CancelledAt != 0) != want.cancelled ||
			l.Running(id) != running {
			r.t.Fatalf("batch %s is %+v, in the model %+v", id, got, want)
		}
	}
	posts := map[string]int{}
	for j := range r.s.Jobs {
		if j.IsPost() {
			posts[j.Spec.Content.Parts().Labels[0].Value]++
		}
	}
	if fmt.Sprint(posts) != fmt.Sprint(r.model.posts) ||
		l.ObjectCount(engine.ObjectBatch) != len(r.model.batches) {
		r.t.Fatalf("callbacks %v, in the model %v; %d objects", posts, r.model.posts,
			l.ObjectCount(engine.ObjectBatch))
	}
}

func TestLinksAgainstModel(t *testing.T) {
	t.Parallel()
	seen := map[string]int{}
	wanted := []string{
		"retry", "moved while telling", "follower 0", "follower 1", "follower 2", "cancel",
		"child true of closed true", "child false of closed true",
	}
	unseen := func(what string) bool { return seen[what] == 0 }
	const seedsMax = 64 // further seeds run only until each rare case has occurred
	for seed := uint64(0); seed < linkSeeds() ||
		seed < seedsMax && slices.ContainsFunc(wanted, unseen); seed++ {
		r := newLinkRun(t, seed, seen)
		for range 150 {
			r.act()
			r.drain()
			r.model.settle()
			r.compare()
		}
	}
	for _, want := range wanted {
		if seen[want] == 0 {
			t.Errorf("no run covered: %s", want)
		}
	}
}

// Calls arrive while waiters are partly released, which the model cannot order. No job may wait
// forever, and the batches' counts must add up.
func TestLinkedJobsNeverGetStuck(t *testing.T) {
	t.Parallel()
	for seed := range linkSeeds() {
		r := newLinkRun(t, seed, map[string]int{})
		for range 120 {
			r.act()
		}
		for id := range r.model.batches {
			r.do(&engine.BatchFact{Lane: testLane, ID: id, Close: true})
		}
		for _, j := range r.model.jobs { // oldest first: a job waits for older ones only
			for r.busy() {
				r.now++
				r.entry(&engine.Entry{})
			}
			switch job := r.s.Job(j.id); {
			case job == nil || job.State.Ended():
			case job.State == engine.Delayed:
				t.Fatalf("seed %d: %v with %+v is stuck", seed, j.id, job.Spec.Links)
			default:
				r.must(&engine.CancelFact{ID: j.id, Tenant: "acme"})
			}
		}
		for id, want := range r.model.batches {
			got, _ := r.s.Lane(testLane).Batch(id)
			if got.Finished == 0 || got.Live() != 0 || got.Jobs != int64(len(want.members)) {
				t.Errorf("seed %d: batch %s is %+v, with %d jobs", seed, id, got, len(want.members))
			}
		}
	}
}

// A deleted batch's id is free at once, and its jobs have no effect on the next batch of that id.
func TestDeletedBatchLeavesItsID(t *testing.T) {
	t.Parallel()
	r := newLinkRun(t, 2, map[string]int{})
	create := &engine.BatchFact{Lane: testLane, ID: "b", Retention: time.Hour}
	remove := &engine.BatchFact{Lane: testLane, ID: "b", Delete: true}
	member := linked(1, &engine.Links{Batch: "b"})
	waiter := linked(2, &engine.Links{
		After: []engine.Dependency{{Batch: "b"}}, When: engine.WhenEnded,
	})
	for i, step := range []struct {
		fact engine.Fact
		want error
	}{
		{remove, engine.ErrBatchUnknown},
		{create, nil},
		{member, nil},
		{&engine.BatchFact{Lane: testLane, ID: "b", Close: true}, nil},
		{waiter, nil},
		{remove, engine.ErrBatchUnfinished},
		{&engine.CancelFact{ID: member.ID, Tenant: "acme"}, nil},
		{remove, engine.ErrBatchAwaited},
		{&engine.CancelFact{ID: waiter.ID, Tenant: "acme"}, nil},
		{remove, nil},
		{create, nil},
		{&engine.RetryFact{ID: member.ID, Tenant: "acme"}, nil},
		{&engine.CancelFact{ID: member.ID, Tenant: "acme"}, nil},
	} {
		if err := r.step(step.fact).Results[0].Err; !errors.Is(err, step.want) {
			t.Fatalf("step %d: %v, want %v", i, err, step.want)
		}
	}
	r.move()
	b, ok := r.s.Lane(testLane).Batch("b")
	if !ok || b.Jobs != 0 || b.Failures() != 0 || b.Closed != 0 {
		t.Errorf("the new batch is %+v", b)
	}
}
