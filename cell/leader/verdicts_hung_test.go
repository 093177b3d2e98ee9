package leader

import (
	"fmt"
	"slices"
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

// These tests follow a hung provider, and slots that the scheduler holds.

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
	s.wantCause(cause.TooFewWorkers)

	s.createBudget("slow-sms", fmt.Sprint(max(1, int(s.slots/4))), "sms")
	s.cancelRunning("", "sms")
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
	s.wantNobodyBlamed()
}

func TestANewLeaderFindsAHungProvider(t *testing.T) {
	s := newHungProvider(t)
	s.restart()
	s.watchFor(60)

	s.wantCause(cause.TooFewWorkers)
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
	s.wantCause(cause.TooFewWorkers)

	for range 2 {
		s.addWorker(int(s.slots/2), "op", "sms")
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
