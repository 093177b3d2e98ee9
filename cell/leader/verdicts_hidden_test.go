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
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// These tests check that nothing hides an outage. The status is green unless an incident is ongoing.

// newFewTenants returns a calm cell of equal tenants. The fewer they are, the more each resembles a
// flood.
func newFewTenants(t *testing.T, seed uint64, tenants int) *blameScene {
	t.Helper()
	s := &blameScene{incident: newCell(t, seed), own: map[cell.TenantID][]cause.Reason{}}
	s.load = 0.6
	for n := range tenants {
		each := &stream{slots: s.load * s.slots / float64(tenants)}
		each.policy = tenancy.TenantPolicy{Tenant: victim, Weight: cell.WeightDefault}
		if n > 0 {
			each.policy.Tenant = cell.TenantID(fmt.Sprint("t", n))
		}

		s.streams = append(s.streams, each)
		s.tenant(each.policy)
		s.arrive(each)
	}

	s.pass(90 * time.Second)
	return s
}

func (s *blameScene) keepOneWorker(end func(*worker)) {
	for _, k := range s.workers[1:] {
		end(k)
	}
}

// failOver restarts the leader, and passes on its last report as the servers do.
func (s *blameScene) failOver() {
	s.runFor(time.Second)
	round := s.lead.Query().Measures(s.now).BeginRound()
	round.Prepare()
	for round.Collect() {
	}
	round.Decide()

	s.restart()
	for late := range round.Late() {
		s.lead.Query().Measures(s.now).Inherit(late.Lane, late.Cause, late.Wait, late.Slots)
	}
}

func (s *blameScene) hasIncident() bool {
	ongoing := func(x measure.Incident) bool { return !x.Over }
	return slices.ContainsFunc(s.situation().Incidents, ongoing)
}

func (s *blameScene) standing() measure.Standing {
	standing, _ := s.lead.Query().Measures(s.now).Standing(s.lane)
	return standing
}

// wantIncident checks that an incident is ongoing in each of the next seconds.
func (s *blameScene) wantIncident(seconds int) {
	s.t.Helper()
	for second := range seconds {
		s.pass(time.Second)
		if !s.hasIncident() {
			standing := s.standing()
			s.t.Fatalf("no incident after %d s, although %d jobs are late: %s", second+1,
				standing.Overdue, standing.Account().Parts.Text())
		}
	}
}

func shortages() map[string]func(*blameScene) {
	return map[string]func(*blameScene){
		"workers stop":  func(s *blameScene) { s.keepOneWorker((*worker).drain) },
		"workers crash": func(s *blameScene) { s.keepOneWorker((*worker).kill) },
	}
}

// A single server that restarts has no report from before, and its workers take a while to return.
func TestARestartDoesNotHideAShortage(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newFewTenants(t, seed, 1+int(seed)%2)
		for _, k := range s.workers[len(s.workers)/2:] {
			k.drain()
		}
		s.pass(2 * time.Minute)

		s.workers = s.workers[:len(s.workers)/2]
		s.interrupt((*worker).drain, 8*time.Second)
		s.restart()
		s.pass(time.Second)
		s.wantIncident(90)
	})
}

func TestAFailoverDoesNotHideAShortage(t *testing.T) {
	kinds := shortages()
	kinds["all tenants grow"] = func(s *blameScene) {
		s.addLongJobs("op", s.usual, 1.5*s.slots)
	}

	for name, begin := range kinds {
		t.Run(name, func(t *testing.T) {
			eachSeed(t, func(t *testing.T, seed uint64) {
				s := newFewTenants(t, seed, 1+int(seed+1)%3)
				begin(s)
				s.pass(s.seconds(20, 90))
				if !s.hasIncident() {
					t.Skip("the growth is blamed on a tenant")
				}

				s.failOver()
				s.wantIncident(120)
				s.wantNobodyBlamed()
			})
		})
	}
}

// blockers returns the ways in which one of the victim's jobs can wait for a long time, harmlessly.
func blockers() map[string]func(*blameScene) {
	return map[string]func(*blameScene){
		"a key": func(s *blameScene) {
			keyed := &stream{policy: s.streams[0].policy}
			keyed.spec.Keys = []cell.ConcurrencyKey{{Key: "k", Max: 1}}
			s.sendJobs(keyed, 2, time.Hour)
		},
		"a pause": func(s *blameScene) {
			s.update(s.streams[0], func(p *tenancy.TenantPolicy) {
				p.Pauses, _ = p.Pauses.With("", tenancy.Pause{Operation: "sms", Since: s.now})
			})
			paused := &stream{policy: s.streams[0].policy, spec: engine.Spec{Operation: "sms"}}
			s.sendJobs(paused, 1, s.usual)
		},
	}
}

func TestOneBlockedJobDoesNotHideAShortage(t *testing.T) {
	for blocker, block := range blockers() {
		for name, begin := range shortages() {
			t.Run(blocker+" and "+name, func(t *testing.T) {
				eachSeed(t, func(t *testing.T, seed uint64) {
					s := newFewTenants(t, seed, 1)
					block(s)
					s.pass(5 * time.Minute)
					if s.hasIncident() {
						t.Fatal("the blocked job is an incident")
					}

					begin(s)
					for !s.standing().Now.Broken {
						s.pass(time.Second)
					}
					s.wantIncident(120)
					s.wantNobodyBlamed()
				})
			})
		}
	}
}

// This is the mirror image: the lane's other jobs are late through its own volume.
func TestBlockedJobsBesideABurstAreNoIncident(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newFewTenants(t, seed, 1)
		blockers()["a key"](s)
		s.pass(time.Minute)

		s.burst()
		s.pass(3 * time.Minute)
		if all := s.situation().Incidents; len(all) > 0 {
			t.Errorf("there was an incident: %s", all[0].Text())
		}
		s.wantCause(cause.ConcurrencyKey)
	})
}

// hangInBudget makes the victim's calls to a provider hang, until they fill a concurrency budget.
func (s *blameScene) hangInBudget(users []*stream) {
	s.t.Helper()
	limit := int(s.slots) / 4
	b, err := cell.NewBudget("sms", fmt.Sprint(limit), map[string]int32{"sms": 1}, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	x := &Budgets{}
	x.Version.Changes, x.Shares = 1, []budget.Share{{Budget: b, Units: b.Limit.Units}}
	s.call(&Call{Budgets: x}, func() {})

	var calls []*stream
	for _, each := range users {
		call := &stream{policy: each.policy, spec: engine.Spec{Operation: "sms"}}
		call.slots = 0.5 * float64(limit) / float64(len(users))
		calls = append(calls, call)
		s.arrive(call)
	}

	s.pass(time.Minute)
	calls[0].run = time.Hour
	s.sendJobs(calls[0], float64(3*limit), time.Hour)
}

func TestHungJobsThatKeepABudgetFromOthersAreAnIncident(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newFewTenants(t, seed, 3)
		s.hangInBudget(s.streams)

		harmed := false
		for range 180 {
			s.pass(time.Second)
			for late, a := range s.lateAccounts {
				lane := cell.Lane{Tenant: late.policy.Tenant, Class: s.lane.Class}
				standing, _ := s.lead.Query().Measures(s.now).Standing(lane)
				if lane == s.lane || !standing.Now.Broken {
					continue
				}

				harmed = true
				if !s.hasIncident() {
					t.Fatal("no incident, but", s.describe(lane.Tenant, a))
				}
			}
		}
		if !harmed {
			t.Skip("the rest of the budget suffices for the other tenants")
		}
	})
}

// This is the mirror image: nobody else needs the budget.
func TestHungJobsInTheirOwnBudgetAreNoIncident(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newFewTenants(t, seed, 3)
		s.hangInBudget(s.streams[:1])
		s.pass(3 * time.Minute)

		if all := s.situation().Incidents; len(all) > 0 {
			t.Errorf("there was an incident: %s", all[0].Text())
		}
		s.wantCause(cause.Budget)
	})
}

// A new leader blames the failover while workers reconnect, but not for jobs that had none before.
func TestAFailoverDoesNotTakeOverAMisspelledOperation(t *testing.T) {
	s := newFewTenants(t, 1, 3)
	s.streams[0].spec.Operation = "misspelled"
	s.pass(time.Minute)
	s.failOver()
	s.pass(20 * time.Second)

	standing := s.standing()
	a := standing.Account()
	if len(a.Parts) == 0 || a.Cause != cause.UnknownOperation {
		t.Fatalf("the account is %+v", a)
	}
	for _, p := range a.Parts {
		if p.Cause == cause.Failover && p.Seconds > 5 {
			t.Errorf("the wait went to %v", a.Parts)
		}
	}
}

// A new leader inherits the leases of a dead worker, which never calls it.
func TestAWorkerThatDiedBeforeAFailoverIsNotConnected(t *testing.T) {
	s := newFewTenants(t, 1, 3)
	dead := s.workers[0]
	dead.kill()
	s.failOver()
	s.pass(10 * time.Second)

	var unheard []SessionID
	for _, session := range s.lead.Query().Sessions() {
		if session.Unheard {
			unheard = append(unheard, session.ID)
		}
	}
	if !slices.Equal(unheard, []SessionID{dead.id}) {
		t.Errorf("%v has died, and %v are unheard", dead.id, unheard)
	}

	// Its replacement is present too, so its slots would later seem to have gone missing.
	for w := range s.lead.Query().Present(s.lead.core.last) {
		if w.Session == dead.id.Name {
			t.Errorf("%v has died, and is present", dead.id)
		}
	}
}
