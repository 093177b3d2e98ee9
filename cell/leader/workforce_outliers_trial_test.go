package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// The simulation checks every grant against its tenant's shuffle shard and its worker's classes.
func TestTrialJobStaysInItsShuffleShardAndClass(t *testing.T) {
	s := newOutlierScene(t, 1)
	for i, name := range []cell.TenantID{"inside", "outside"} {
		group := cell.WorkerGroup(i + 1)
		s.tenant(tenancy.TenantPolicy{Tenant: name, Weight: cell.WeightDefault, Groups: group.Bit()})
	}
	bad, peer, stranger := s.worker("bad", 2, 0), s.worker("peer", 4, 0), s.worker("stranger", 4, 0)
	bad.group, peer.group, stranger.group = 1, 1, 2
	bad.rejects, bad.classes[cell.ClassBatch.Index()] = everyJob, false
	for _, k := range s.workers {
		k.start()
	}
	s.pass(1)
	s.add(30, "inside", time.Second, engine.Spec{})
	s.pass(20)
	s.wantSlowed("bad[op]")

	s.add(40, "outside", time.Second, engine.Spec{})
	s.submitMany(40, plan{tenant: "inside", class: cell.ClassBatch, run: time.Second}, engine.Spec{})
	if n := s.startsOn(bad, 10); n > 0 {
		t.Errorf("the worker got %d jobs of another shuffle shard or class", n)
	}

	s.add(40, "inside", time.Second, engine.Spec{})
	if s.startsOn(bad, 10) == 0 {
		t.Error("the worker got no trial job of its own shuffle shard")
	}
}

func TestWhenATrialJobIsDue(t *testing.T) {
	for name, c := range map[string]struct {
		streak streak
		pause  time.Duration
	}{
		"usually":                {streak{failedAt: epoch}, trialEvery},
		"the last one runs":      {streak{longest: time.Minute}, trialEvery + time.Minute},
		"a peer has succeeded":   {streak{failedAt: epoch, witness: epoch}, 0},
		"likewise, after proof":  {streak{failedAt: epoch, witness: epoch, proven: true}, trialEvery},
		"likewise, often enough": {streak{failedAt: epoch, witness: epoch, rounds: 3}, trialEvery},
	} {
		k := c.streak
		k.state, k.operation, k.trialAt = stateSlowed, "op", epoch
		k.session = &session{slots: 1, poll: &Call{}, operations: withoutOp()}

		due := epoch.Add(c.pause)
		if k.awaitsTrialJob(due-1) || !k.awaitsTrialJob(due) {
			t.Errorf("%s: want a pause of %v", name, c.pause)
		}

		k.session.poll = nil
		if k.awaitsTrialJob(due) {
			t.Errorf("%s: a worker that asks for no job gets one", name)
		}
	}
}

// withoutOp returns the offer of a slowed worker.
func withoutOp() []cell.Operation {
	return cell.OfferWithout([]cell.Operation{"op", "sms"}, []cell.Operation{"op"})
}

func TestWhichJobsSuitATrial(t *testing.T) {
	const long = untestedBacklogMax
	for name, c := range map[string]struct {
		tenant   cell.TenantID
		spec     engine.Spec
		streak   streak
		untested time.Duration
		want     bool
	}{
		"the same tenant's":         {"acme", engine.Spec{}, streak{}, 0, true},
		"a quiet tenant's":          {"globex", engine.Spec{}, streak{}, 0, false},
		"no backlog's, after proof": {"acme", engine.Spec{}, streak{proven: true}, 0, false},
		"any, after a while":        {"globex", engine.Spec{}, streak{proven: true}, long, true},
		"one attempt, at first":     {"acme", oneAttempt(), streak{}, 0, true},
		"one attempt, again":        {"acme", oneAttempt(), streak{trialAt: epoch}, 0, false},
		"one attempt, for a proof":  {"acme", oneAttempt(), streak{trialAt: epoch, witness: 1}, 0, true},
		"one attempt, after proof":  {"acme", oneAttempt(), streak{proven: true}, 0, false},
		"one attempt, needlessly":   {"acme", oneAttempt(), streak{failedRetryable: true}, 0, false},
		"one attempt, of another":   {"globex", oneAttempt(), streak{}, 0, false},
		"one attempt, no backlog":   {"acme", oneAttempt(), streak{proven: true}, long, false},
	} {
		s := newStreakScene(t)
		grant := s.grantOf(c.tenant, c.spec)

		k := c.streak
		k.operation, k.tenants, k.slowedAt = "op", failureCounts{"acme": 10}, s.ago(c.untested)
		if got := s.rule.suitsTrialJob(&k, grant); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestAttemptsCountAnOutcomeThatIsNotApplied(t *testing.T) {
	s := newStreakScene(t, 1)
	jobs := s.add(2, "acme", time.Hour, engine.Spec{})
	s.pass(1)

	for i, want := range []int32{1, 0} {
		if retry, failed := s.rule.attemptsOf(jobs[i].id); failed != want || retry.Attempts() != 3 {
			t.Errorf("job %d has used %d of %d attempts", i, failed, retry.Attempts())
		}
	}
}

func TestWhichWorkersCanStartATrialJob(t *testing.T) {
	for name, change := range map[string]func(*streak){
		"available":        func(*streak) {},
		"full":             func(k *streak) { k.session.slots = 0 },
		"set aside":        func(k *streak) { k.session.setAside = true },
		"expecting one":    func(k *streak) { k.session.withheld = []*lease{{}} },
		"slowed elsewhere": func(k *streak) { k.state = stateWatched },
		"still offering":   func(k *streak) { k.session.operations = []cell.Operation{"op"} },
	} {
		k := &streak{state: stateSlowed, operation: "op"}
		k.session = &session{slots: 1, operations: withoutOp()}
		k.session.listed = 1
		change(k)
		if got := k.awaitsTrialJob(epoch); got != (name == "available") {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestOwnWorkersJobIsNoTrialJob(t *testing.T) {
	s := newStreakScene(t, 1, 1)
	grant := s.grantOf("acme", engine.Spec{})
	s.pass(2)
	k := s.slow("op")

	own := &session{id: SessionID{Tenant: "acme"}}
	if s.rule.trialJobHost(own, grant) != nil ||
		s.rule.trialJobHost(s.session(1), grant) != k.session {
		t.Error("want only a platform worker's job to be handed over")
	}
}

func TestAtMostOnceJobDoesNotTestARepair(t *testing.T) {
	for _, spec := range []engine.Spec{oneAttempt(), runOnce()} {
		s, k := newWaiterScene(t, time.Hour)
		grant := s.grantOf("acme", spec)
		k.proven, k.slowedAt = true, s.ago(untestedBacklogMax)
		if got := s.rule.suitsTrialJob(k, grant); got == spec.Retry.AtMostOnce() {
			t.Errorf("got %v for %+v", got, spec.Retry)
		}
	}
}

func TestWhichJobsOfABacklogSuitATrial(t *testing.T) {
	proven, covering := streak{proven: true}, streak{tenants: failureCounts{"acme": streakLong}}
	for name, c := range map[string]struct {
		spec     engine.Spec
		failed   int32
		streak   streak
		untested time.Duration
		want     bool
	}{
		"another tenant's": {want: true},
		"after proof":      {streak: proven, want: true},
		"a deadline":       {streak: proven, spec: engine.Spec{Deadline: epoch.Add(time.Hour)}},
		"a retry":          {streak: proven, failed: 1},
		"a last attempt":   {streak: covering, failed: 2},
		"one attempt":      {streak: proven, spec: oneAttempt(), untested: time.Minute, want: true},
	} {
		s := newStreakScene(t, 1)
		first := s.add(20, "acme", time.Hour, c.spec)[0]
		s.pass(1)

		// A trial job is chosen after the scheduler has leased it, and before the state has.
		j := s.state.Job(first.id)
		j.State, j.Failed = engine.Ready, c.failed
		grant := &sched.Grant{Item: s.rule.core.itemOf(j)}

		k := c.streak
		k.operation, k.slowedAt = "op", s.ago(c.untested)
		if got := s.rule.suitsTrialJob(&k, grant); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestAttemptsOfAJobInTheDraft(t *testing.T) {
	s := newStreakScene(t)
	submit := &engine.SubmitFact{ID: cell.JobID{2}, Spec: runOnce()}
	s.rule.core.draft.entry = &engine.Entry{Facts: []engine.Fact{
		&engine.OutcomeFact{}, &engine.SubmitFact{ID: cell.JobID{1}}, submit,
	}}
	if retry, failed := s.rule.attemptsOf(submit.ID); !retry.AtMostOnce() || failed != 0 {
		t.Errorf("got %+v and %d failures", retry, failed)
	}
}
