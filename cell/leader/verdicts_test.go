package leader

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// These tests check that a wait goes to the right side, and that the cell asks for workers.

// eachSeed runs a test on cells of several sizes and speeds.
func eachSeed(t *testing.T, test func(t *testing.T, seed uint64)) {
	t.Helper()
	for seed := range testenv.Seeds[uint64](1, 3, 8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, seed) })
	}
}

// newEvenScene returns a cell of equal tenants whose load has just begun.
func newEvenScene(t *testing.T, seed uint64, load float64, isolation sched.Isolation) *blameScene {
	t.Helper()
	s := &blameScene{incident: newCell(t, seed), accounts: map[cell.TenantID][]cause.Diagnosis{}}
	if isolation != s.cfg.Sched.Isolation {
		s.runFor(time.Millisecond)
		s.cfg.Sched.Isolation = isolation
		s.restart()
	}

	s.load = load
	s.slower = map[cell.Operation]float64{}
	s.addTenants(func() (cell.Weight, float64) { return cell.WeightDefault, 1 })
	return s
}

func defaultIsolation() sched.Isolation { return DefaultConfig().Sched.Isolation }

// eachIsolation is eachSeed with and without the limit on operations.
func eachIsolation(t *testing.T, load float64, test func(*testing.T, *blameScene)) {
	t.Helper()
	for _, isolation := range []sched.Isolation{defaultIsolation(), sched.IsolationOff} {
		t.Run(fmt.Sprint(isolation), func(t *testing.T) {
			eachSeed(t, func(t *testing.T, seed uint64) { test(t, newEvenScene(t, seed, load, isolation)) })
		})
	}
}

// wantReasons watches the overdue tenants, which must have only some reasons. It returns those seen.
func (s *blameScene) wantReasons(seconds int, allowed ...string) []string {
	s.t.Helper()
	seen := map[string]bool{}
	for range seconds {
		s.pass(time.Second)
		for late, a := range s.lateAccounts {
			if reason := a.Cause.String(); !seen[reason] {
				seen[reason] = true
				if !slices.Contains(allowed, reason) {
					s.t.Errorf("%s: %s", reason, s.describe(late.policy.Tenant, a))
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// wantNobodyBlamed checks the cause that each tenant's SLO report gives.
func (s *blameScene) wantNobodyBlamed() {
	s.t.Helper()
	for _, each := range s.streams {
		lane := cell.Lane{Tenant: each.policy.Tenant, Class: s.lane.Class}
		standing, _ := s.lead.Query().Measures(s.now).Standing(lane)
		if r := standing.Period.Cause; standing.Period.Late > 0 && r.Row().Party == cause.Tenant {
			s.t.Errorf("the report of %s says %v", lane.Tenant, r)
		}
	}
}

func TestANewOperationThatHangsIsNoTenantsFault(t *testing.T) {
	eachIsolation(t, 0.5, func(t *testing.T, s *blameScene) {
		s.pass(time.Minute)
		s.slower["sms"] = 3000
		s.smsPart = 0.6

		if seen := s.wantReasons(90, "too_few_workers", "operation_hangs", "operation_floods"); seen == nil {
			t.Error("no job was late")
		}
	})
}

// New workers may fill up with hung jobs too, but without them no healthy job runs at all.
func TestAPoolFullOfHungJobsAsksForWorkers(t *testing.T) {
	s := newHungProvider(t)
	s.wantCause(cause.TooFewWorkers)
	s.wantGrowth(60)
}

func TestHealthyJobsBehindHungOnesAskForWorkers(t *testing.T) {
	eachIsolation(t, 0.3, func(t *testing.T, s *blameScene) {
		s.smsPart = 0.3
		s.pass(time.Minute)

		s.smsPart = 0
		for n := range int(2.25 * s.slots) {
			policy := s.streams[n%len(s.streams)].policy
			s.sendJobs(&stream{policy: policy, spec: engine.Spec{Operation: "sms"}}, 1, time.Hour)
		}
		s.pass(2 * time.Minute)
		s.wantGrowth(30)
	})
}

func TestSlowerJobsStillAskForWorkers(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newEvenScene(t, seed, 0.6, defaultIsolation())
		s.pass(time.Minute)
		s.slower["op"] = 4
		s.pass(time.Minute)

		if wanted := s.slotsWanted(); wanted < 2*s.slots {
			t.Errorf("the cell has %v slots, and asks for only %v", s.slots, wanted)
		}
	})
}

// newCappedScene returns a cell whose tenants use 82% of their running caps.
func newCappedScene(t *testing.T, seed uint64) *blameScene {
	t.Helper()
	const tenants, runningMax = 3, 8

	s := &blameScene{incident: newCell(t, seed)}
	s.usual = 500 * time.Millisecond
	s.addWorker(tenants*runningMax, "op")
	for n := range tenants {
		each := &stream{slots: 0.82 * runningMax, policy: tenancy.TenantPolicy{
			Tenant: cell.TenantID(fmt.Sprint("t", n)), Weight: cell.WeightDefault, RunningMax: runningMax,
		}}
		s.streams = append(s.streams, each)
		s.tenant(each.policy)
		s.arrive(each)
	}

	s.pass(time.Minute)
	return s
}

// interrupt ends all workers, and replaces them after a time.
func (s *blameScene) interrupt(end func(*worker), d time.Duration) {
	gone := slices.Clone(s.workers)
	for _, k := range gone {
		end(k)
	}
	s.after(d, rankArrive, func() {
		for _, k := range gone {
			s.addWorker(k.slots, "op")
		}
	})
}

func TestABacklogKeepsItsCauseWhileItDrainsAtACap(t *testing.T) {
	for name, end := range map[string]func(*worker){"drain": (*worker).drain, "kill": (*worker).kill} {
		t.Run(name, func(t *testing.T) {
			if name != "kill" {
				testenv.NeedFull(t, "it is a further case of a long scene")
			}
			eachSeed(t, func(t *testing.T, seed uint64) {
				s := newCappedScene(t, seed)
				s.interrupt(end, 15*time.Second)

				seen := s.wantReasons(150, "no_worker", "fault", "too_few_workers", "probation", "unexplained")
				if seen == nil {
					t.Error("no job was late")
				}
				s.wantNobodyBlamed()
			})
		})
	}
}

// These are the mirror images. The cap is the cause again once the tenant's own figures change.
func TestACapIsBlamedForWhatAnOutageDoesNotExplain(t *testing.T) {
	for name, change := range map[string]func(*blameScene, *stream){
		"a flood":     func(s *blameScene, each *stream) { s.sendJobs(each, 2000, s.usual) },
		"growth":      func(s *blameScene, each *stream) { s.arrive(&stream{policy: each.policy, slots: 4}) },
		"a lower cap": (*blameScene).capRunning,
	} {
		t.Run(name, func(t *testing.T) {
			if name != "a flood" {
				testenv.NeedFull(t, "it is a further case of a long scene")
			}
			s := newCappedScene(t, 1)
			s.interrupt((*worker).drain, 15*time.Second)
			s.pass(20 * time.Second)

			s.own = map[cell.TenantID][]cause.Reason{}
			s.streams = s.streams[:1]
			change(s, s.streams[0])
			s.pass(90 * time.Second)
			s.wantCause(cause.RunningCap)
		})
	}
}

func TestRetriesAfterABadDeployAreNoTenantsFault(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newEvenScene(t, seed, 0.3, defaultIsolation())
		large := &stream{policy: s.streams[0].policy, slots: 0.35 * s.slots}
		s.arrive(large)
		s.pass(time.Minute)

		for _, each := range append(s.streams, large) {
			each.failures = 4
		}
		s.wantReasons(90, "too_few_workers")
		s.wantNobodyBlamed()
	})
}

func TestABackfillIsNoTenantsFaultAndIsNamedIfLimited(t *testing.T) {
	for _, op := range []cell.Operation{"sms", "op"} {
		t.Run(string(op), func(t *testing.T) {
			eachIsolation(t, 0.5, func(t *testing.T, s *blameScene) {
				s.lane.Class = cell.ClassInteractive
				s.pass(time.Minute)
				s.backfill(op)

				if seen := s.wantReasons(30, "operation_floods", "too_few_workers"); seen == nil {
					t.Error("no job was late")
				}
				for late, a := range s.lateAccounts {
					if a.Cause == cause.OperationFloods && a.Operation != op {
						t.Fatal(s.describe(late.policy.Tenant, a))
					}
				}
			})
		})
	}
}

func TestNoJobIsBlamedBesideASlowWorker(t *testing.T) {
	for name, slowness := range map[string]float64{"slow": 20, "stuck": 1e4} {
		t.Run(name, func(t *testing.T) {
			eachSeed(t, func(t *testing.T, seed uint64) {
				s := newEvenScene(t, seed, 0.7, defaultIsolation())
				s.pass(time.Minute)
				s.workers[0].slowness = slowness
				s.workers[1].slowness = slowness

				s.pass(15 * time.Second)
				s.wantReasons(120, "too_few_workers")
				s.wantNobodyBlamed()
			})
		})
	}
}

func TestAnElectionDoesNotExcuseAFloodAtItsCap(t *testing.T) {
	s := newCappedScene(t, 1)
	s.streams = s.streams[:1]
	s.sendJobs(s.streams[0], 3000, s.usual)
	s.pass(time.Minute)

	s.interrupt((*worker).drain, 5*time.Second)
	s.pass(2 * time.Second)
	s.restart()
	s.pass(30 * time.Second)
	s.wantCause(cause.RunningCap)
}

func TestRetriesDoNotHideTheAgeOfABacklog(t *testing.T) {
	s := newEvenScene(t, 1, 0.5, defaultIsolation())
	s.pass(time.Minute)
	for _, each := range s.streams {
		each.failures = 100
	}
	s.pass(2 * time.Minute)

	for range 20 {
		s.pass(time.Second)

		var oldest time.Duration
		for _, p := range s.order {
			if p.tenant == victim && p.started == 0 {
				oldest = max(oldest, s.now.Sub(p.at))
			}
		}

		standing, _ := s.lead.Query().Measures(s.now).Standing(s.lane)
		if oldest <= incidentWithin || standing.Oldest < oldest-time.Second {
			t.Fatalf("a job has waited %v, but the oldest wait is %v", oldest, standing.Oldest)
		}
	}
}

// The tenant would be on time if the platform did not keep half of the slots idle for another.
func TestARiseBesideAnIdleReservationIsNoTenantsFault(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newEvenScene(t, seed, 0.1, defaultIsolation())
		s.holdSlots(nil)
		s.pass(150 * time.Second)

		s.arrive(&stream{policy: s.streams[0].policy, slots: 0.5 * s.slots})
		s.pass(150 * time.Second)
		s.wantCause(cause.TooFewWorkers)
		s.wantNobodyBlamed()
	})
}

// The load would fit if the platform had not lost a worker, or held none of the remaining slots.
func TestARiseBesideALostWorkerIsNoTenantsFault(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newEvenScene(t, seed, 0.1, sched.IsolationStrict)
		s.pass(90 * time.Second)

		s.workers[0].drain()
		s.arrive(&stream{policy: s.streams[0].policy, slots: 0.65 * s.slots})
		if seen := s.wantReasons(150, "too_few_workers"); seen == nil {
			t.Error("no job was late")
		}
		s.wantNobodyBlamed()
	})
}
