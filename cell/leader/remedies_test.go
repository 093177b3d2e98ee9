package leader

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// TestRemediesShortenWaits plays each generated scene twice. In one of the runs, an operator does
// what the accounts say, and knows nothing else about the scene.
func TestRemediesShortenWaits(t *testing.T) {
	testenv.NeedFull(t, "it plays many incidents")
	t.Parallel()
	const diagnosed, looks, between = 45 * time.Second, 4, 20 * time.Second

	applied := map[cause.Reason]int{}
	for seed := range testenv.Seeds[uint64](26, 26, 78) {
		treated := newBlameScene(t, seed)
		treated.pass(diagnosed)
		since := treated.now

		var done []cause.Reason
		for range looks {
			done = append(done, treated.followAdvice()...)
			treated.pass(between)
		}
		if len(done) == 0 || slices.Contains(treated.injected, "provider") {
			continue // no remedy starts jobs that a provider rejects
		}
		for _, r := range done {
			applied[r]++
		}

		untreated := newBlameScene(t, seed)
		untreated.pass(diagnosed + looks*between)
		if with, without := treated.waited(since), untreated.waited(since); with >= without {
			t.Errorf("seed %d %q: jobs waited %v with the remedies for %v, and %v without",
				seed, treated.injected, with, done, without)
		}
	}

	t.Log(applied)
	for _, r := range []cause.Reason{cause.SlowOperation, cause.SlowJobs, cause.OwnVolume} {
		if applied[r] == 0 {
			t.Errorf("the remedy for %v was never applied", r)
		}
	}
}

// waited returns the total wait since a time, of the jobs that do not call the hung provider.
func (s *blameScene) waited(since cell.Instant) (total time.Duration) {
	for _, p := range s.order {
		end := s.now
		if p.started != 0 {
			end = p.started
		}
		if s.operationOf(p) != "sms" {
			total += max(0, end.Sub(max(since, p.at)))
		}
	}
	return total.Round(time.Second)
}

// lateAccounts returns the accounts of the streams that have overdue jobs.
func (s *blameScene) lateAccounts(yield func(*stream, cause.Account) bool) {
	for _, each := range s.streams {
		lane := cell.Lane{Tenant: each.policy.Tenant, Class: s.lane.Class}
		standing, _ := s.lead.Query().Measures(s.now).Standing(lane)
		if standing.Overdue > 0 && !yield(each, standing.Account()) {
			return
		}
	}
}

// followAdvice applies the remedy for each cause once, and returns the causes that it acted on.
func (s *blameScene) followAdvice() (done []cause.Reason) {
	for late, a := range s.lateAccounts {
		if slices.Contains(done, a.Cause) {
			continue
		}

		acted := s.followText(a)
		for _, command := range a.Commands(string(late.policy.Tenant), "cell-a", "") {
			acted = s.execute(strings.Fields(command)[1:]) || acted
		}
		if acted {
			done = append(done, a.Cause)
		}
	}
	return done
}

// followText carries out the remedies that no command can.
func (s *blameScene) followText(a cause.Account) bool {
	says := func(text string) bool { return strings.Contains(a.Mitigation("cell-a"), text) }
	switch {
	case says("Add workers"), says("Only more slots"), says("eplace"):
		s.addWorker(int(s.slots/2), "op", "sms")
	case says("such as a database"):
		s.speedUp("op")
	case says("fix the handler"):
		for _, each := range s.streams {
			each.run = 0
		}
		s.speedUp("op")
	case says("raise the limit again"):
		for late, other := range s.lateAccounts {
			if other.Cause == a.Cause {
				s.changePolicy(string(late.policy.Tenant), func(p *tenancy.TenantPolicy) { p.RunningMax = 0 })
			}
		}
	case says("raise the limit"), says("Raise the budget"):
		s.share(uint64(s.now), "1000/s")
	default:
		return false
	}
	return true
}

// speedUp restores the run time of an operation's jobs, except those that are running.
func (s *blameScene) speedUp(op cell.Operation) {
	delete(s.slower, op)
	for _, p := range s.order {
		if s.operationOf(p) == op && p.run > 2*s.usual {
			p.run = s.usual
		}
	}
}

func (s *blameScene) operationOf(p *plan) cell.Operation {
	if j := s.state.Job(p.id); j != nil {
		return j.Spec.Operation
	}
	return ""
}

func (x *incident) addWorker(slots int, operations ...cell.Operation) {
	k := x.worker(fmt.Sprint("added", len(x.workers)), slots, 0)
	k.offer, k.prompt, k.every = operations, true, 3*time.Second
	k.start()
}

// execute runs a printed command, and reports whether it changes anything.
func (s *blameScene) execute(words []string) bool {
	flag := func(name string) string {
		if i := slices.Index(words, "--"+name); i >= 0 {
			return words[i+1]
		}
		return ""
	}

	switch command := words[0] + " " + words[1]; command {
	case "budget create":
		s.createBudget(words[2], flag("shared-limit"), flag("operation"))
	case "job cancel":
		s.cancelRunning(cell.TenantID(flag("tenant")), cell.Operation(flag("operation")))
	case "worker --operation":
		s.addWorker(int(s.slots), cell.Operation(flag("operation")))
	case "tenant resume":
		s.changePolicy(words[2], func(p *tenancy.TenantPolicy) { p.Pauses = "" })
	case "tenant update":
		most, _ := strconv.ParseInt(flag("running-max"), 10, 64) // NUMBER lifts the cap
		s.changePolicy(words[2], func(p *tenancy.TenantPolicy) { p.RunningMax = most })
	default:
		reads := []string{"list", "get", "explain", "--cell"}
		if !slices.Contains(reads, words[1]) {
			s.t.Errorf("the test cannot run %q", words)
		}
		return false
	}
	return true
}

func (s *blameScene) changePolicy(tenant string, change func(*tenancy.TenantPolicy)) {
	policy := s.state.Tenant(cell.TenantID(tenant)).Policy
	policy.Epoch++
	change(&policy)
	s.tenant(policy)
	s.runFor(time.Millisecond)
}

func (s *blameScene) createBudget(id, limit, operation string) {
	b, err := cell.NewBudget(id, limit, map[string]int32{operation: 1}, nil)
	if err != nil {
		s.t.Fatal(err)
	}

	_, shares := s.state.Budgets()
	x := &Budgets{}
	x.Version.Changes = uint64(s.now)
	x.Shares = append([]budget.Share{{Budget: b, Units: b.Limit.Units}}, shares...)
	s.call(&Call{Budgets: x}, nil)
	s.runFor(time.Millisecond)
}

func (s *blameScene) cancelRunning(tenant cell.TenantID, op cell.Operation) {
	for _, p := range s.order {
		j := s.state.Job(p.id)
		if j != nil && j.State == engine.Leased && (p.tenant == tenant || j.Spec.Operation == op) {
			s.call(&Call{Cancel: &Cancel{Tenant: p.tenant, JobID: p.id}}, nil)
		}
	}
}

// newHungProvider returns a scene in which the jobs of sms have filled the slots, because an
// operator has lifted their limit.
func newHungProvider(t *testing.T) *blameScene {
	t.Helper()
	seed := slices.IndexFunc(injections(), func(i injection) bool { return i.name == "hung provider" })
	s := newBlameScene(t, uint64(seed))
	s.pass(20 * time.Second)
	if !s.resume("sms") {
		t.Fatal("sms was not limited")
	}

	s.pass(100 * time.Second)
	return s
}

// wantCause checks that some tenants are late, and all for one reason.
func (s *blameScene) wantCause(want cause.Reason) (last cause.Account) {
	s.t.Helper()
	for late, a := range s.lateAccounts {
		last = a
		if a.Cause != want {
			s.t.Errorf("want %v, but %s", want, s.describe(late.policy.Tenant, a))
		}
	}
	if last.Cause == cause.Unknown {
		s.t.Errorf("nobody is late because of %v", want)
	}
	return last
}

// resume does what the command of that name does, and reports whether it changed anything.
func (s *blameScene) resume(op cell.Operation) bool {
	x := &Budgets{ResumeOperation: op}
	s.call(&Call{Budgets: x}, nil)
	s.runFor(time.Millisecond)
	return x.Resumed
}

func TestHungProviderFromStartToEnd(t *testing.T) {
	s := newHungProvider(t)
	a := s.wantCause(cause.SlowOperation)
	t.Log(a.Sentence(), a.Evidence(), a.Commands("", "", ""))
	if a.Operation != "sms" || a.Facts.Draining {
		t.Errorf("the account is %+v", a)
	}

	s.followAdvice()
	s.pass(15 * time.Minute)
	s.wantCause(cause.SlowOperationLimited)
	for _, p := range s.order {
		if p.started == 0 && p.run < time.Minute && s.now.Sub(p.at) > 3*incidentWithin {
			t.Fatalf("%s does not call the provider, but still waits", p.name)
		}
	}

	// The provider recovers, and the backlog that it leaves is still no tenant's fault.
	s.speedUp("sms")
	s.cancelRunning("", "sms")
	s.watchFor(60)
	if len(s.accusations) > 0 {
		t.Error(s.accusations[0])
	}
	if a := s.wantCause(cause.SlowOperationLimited); !a.Facts.Ended {
		t.Errorf("after the recovery, the advice is: %s", a.Mitigation(""))
	}
}

func TestANewLeaderFindsAHungProvider(t *testing.T) {
	s := newHungProvider(t)
	s.restart()
	s.watchFor(60)

	s.wantCause(cause.SlowOperation)
	if len(s.accusations) > 0 {
		t.Error(s.accusations[0])
	}
}

func TestASteadyTenantBesideHeldSlotsIsNotBlamed(t *testing.T) {
	testenv.NeedFull(t, "it simulates a long load")
	c := newAutoscaledCell(t, 8, 4.8, 2.5)
	c.runFor(time.Millisecond)
	c.cfg.Sched.Isolation = sched.IsolationStrict
	c.restart()
	c.pass(5 * time.Minute)

	s := &blameScene{incident: c.incident}
	s.slots = float64(len(c.live))
	s.streams = s.streams[:1]
	a := s.wantCause(cause.HeldSlots)
	t.Log(a.Sentence(), a.Evidence(), a.Mitigation("cell-a"))

	for range 2 {
		s.followAdvice()
		c.pass(5 * time.Minute)
	}
	c.pass(5 * time.Minute)
	c.checkSLOs(s.streams)
}

func TestATenantIsToldOfItsBlockedSequence(t *testing.T) {
	s := &blameScene{incident: newCell(t, 1)}
	s.blockSequence(&stream{policy: tenancy.TenantPolicy{Tenant: culprit}})
	s.pass(10 * time.Second)

	x, _ := s.lead.Query().ExplainTenant(s.now, culprit)
	if next := x.Next[s.lane.Class.Index()]; next.Reason != cause.Sequence {
		t.Errorf("the next job waits because of %v: %s", next.Reason, next.Message)
	}
}
