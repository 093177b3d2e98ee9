package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
)

// These tests check that a wait is not charged to some other trouble that happens at the same time.

// failMail makes all tenants submit jobs of sms, which begin to fail after a calm minute.
func (s *blameScene) failMail(slots float64) {
	var all []*stream
	for _, each := range s.streams {
		mail := &stream{policy: each.policy, spec: engine.Spec{Operation: "sms"}, slots: slots}
		all = append(all, mail)
		s.arrive(mail)
	}

	s.pass(time.Minute)
	for _, mail := range all {
		mail.failures = 2
	}
}

func TestAKeyBesideAFailingOperationStaysItsTenants(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newEvenScene(t, seed, 0.1, defaultIsolation())
		s.failMail(0.15 * s.slots / float64(len(s.streams)))
		s.pass(20 * time.Second)

		keyed := &stream{policy: s.streams[0].policy}
		keyed.spec.Keys = []cell.ConcurrencyKey{{Key: "k", Max: 1}}
		s.sendJobs(keyed, 4, time.Minute)
		s.pass(10 * time.Second)
		s.wantAccounts(40, func(id cell.TenantID, a cause.Account) bool {
			return id != victim || (a.Cause == cause.ConcurrencyKey && len(a.Parts) == 1)
		})
		s.wantCause(cause.ConcurrencyKey)
	})
}

// This is the mirror image: the retries fill a limit that covers the other jobs too.
func TestRetriesThatFillACapAreNoTenantsFault(t *testing.T) {
	s := newCappedScene(t, 1)
	for _, each := range s.streams {
		each.slots = 4
	}
	s.failMail(2.5)
	s.pass(25 * time.Second) // the failures take a while to stand out

	if seen := s.wantReasons(30, "unexplained", "too_few_workers"); seen == nil {
		t.Error("no job was late")
	}
	s.wantNobodyBlamed()
}

// Most of the jobs that wait for the key are healthy, but it sufficed until the others began to fail.
func TestRetriesThatFillASharedKeyAreNoTenantsFault(t *testing.T) {
	s := newEvenScene(t, 1, 0.1, defaultIsolation())
	healthy := &stream{policy: s.streams[0].policy, slots: 1.8}
	healthy.spec.Keys = []cell.ConcurrencyKey{{Key: "k", Max: 3}}
	failing := &stream{policy: healthy.policy, spec: healthy.spec, slots: 0.6}
	failing.spec.Operation = "sms"
	s.arrive(healthy)
	s.arrive(failing)

	s.failMail(0.15 * s.slots / float64(len(s.streams)))
	failing.failures = 2
	s.pass(25 * time.Second) // the failures take a while to stand out

	if seen := s.wantReasons(125, "unexplained"); seen == nil {
		t.Error("no job was late")
	}
	s.wantNobodyBlamed()
}

func TestAFrozenMailWorkerExplainsNoLateReport(t *testing.T) {
	for name, others := range map[string]int{"the only one": 0, "one of two": 1} {
		t.Run(name, func(t *testing.T) {
			eachTwoPools(t, func(t *testing.T, s *blameScene) {
				for range others {
					s.addWorker(16, "op")
				}
				s.addReports(10)
				s.pass(3 * time.Minute) // so that the reports remain older than any mail

				s.workers[0].kill()
				s.wantAccounts(70, func(_ cell.TenantID, a cause.Account) bool {
					return a.Cause == cause.TooFewWorkers
				})
			})
		})
	}
}

// This is the mirror image.
func TestAFrozenReportWorkerExplainsLateReports(t *testing.T) {
	eachTwoPools(t, func(t *testing.T, s *blameScene) {
		s.addReports(2.5)
		s.pass(time.Minute)
		s.workers[1].kill()
		s.pass(50 * time.Second)
		s.wantAccounts(30, func(_ cell.TenantID, a cause.Account) bool {
			return a.Cause == cause.Fault || a.Cause == cause.TooFewWorkers
		})
		s.wantNobodyBlamed()
	})
}

// newBudgetScene returns a calm cell, and a function that sets its budget to a part of the usual load.
func newBudgetScene(t *testing.T, seed uint64) (*blameScene, func(part float64)) {
	t.Helper()
	s := newEvenScene(t, seed, 0.5, defaultIsolation())
	var version uint64
	set := func(part float64) {
		version++
		s.share(version, fmt.Sprintf("%.0f/m", part*60*s.load*s.slots/s.usual.Seconds()))
	}

	set(3)
	s.pass(time.Minute)
	return s, set
}

func TestALoweredBudgetIsNotOtherTenantsFault(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s, setBudget := newBudgetScene(t, seed)
		setBudget(0.6)
		s.wantAccounts(90, func(_ cell.TenantID, a cause.Account) bool {
			return a.Responsible() != cause.OtherTenants
		})
		s.wantIncident(1)
	})
}

// A plain HTTP worker does not number its calls, and may stay silent until its job has finished.
func TestOnlyAnSDKIsExpectedToFindANewLeader(t *testing.T) {
	for sequence, want := range map[int64]bool{0: false, 7: true} {
		s := &session{leases: []*lease{{sequence: sequence, laneState: &laneState{}}}}
		if got := s.stalled(cell.Instant(time.Minute)); got != want {
			t.Errorf("stalled is %v for a job from call number %d", got, sequence)
		}
	}
}

func TestManySmallGroupsGetTheirPartOfTheLateJobs(t *testing.T) {
	const blocked, small = 20, 400

	s := newFewTenants(t, 1, 1)
	keyed := func(key string, jobs float64, run time.Duration) {
		each := &stream{policy: s.streams[0].policy}
		each.spec.Keys = []cell.ConcurrencyKey{{Key: key, Max: 1}}
		s.sendJobs(each, jobs, run)
	}
	keyed("full", 1+blocked, time.Hour)
	s.pass(time.Second)
	for n := range small {
		keyed(fmt.Sprint(n), 1, time.Hour)
	}
	s.pass(10 * time.Second)

	standing, atKey := s.standing(), int64(0)
	for _, o := range s.lead.Query().Obstacles(s.now, &Coverage{}, &standing) {
		if o.Reason == cause.ConcurrencyKey {
			atKey += o.Jobs
		}
	}
	if atKey < blocked*3/4 || atKey > blocked*5/4 {
		t.Errorf("%d of %d late jobs wait for the key, want about %d", atKey, standing.Overdue, blocked)
	}
}
