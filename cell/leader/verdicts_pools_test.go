package leader

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// In these tests, six equal tenants use two kinds of worker: 16 slots for mail, and 4 for reports.

var poolScenes = flag.Uint64("pool-scenes", testenv.Seeds[uint64](4, 6, 24),
	"the `number` of scenes in each test with two kinds of worker")

const (
	report      cell.Operation = "report"
	reportRun                  = 10 * time.Second
	reportSlots                = 4
)

func eachTwoPools(t *testing.T, test func(*testing.T, *blameScene)) {
	t.Helper()
	for seed := range *poolScenes {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, newTwoPools(t, seed)) })
	}
}

// newTwoPools returns a calm cell. In half of them, the tenants already submit a few reports.
func newTwoPools(t *testing.T, seed uint64) *blameScene {
	t.Helper()
	cfg := DefaultConfig()
	for i := range cfg.Measure.Objectives {
		cfg.Measure.Objectives[i].Within = incidentWithin
	}
	w := newSimulation(t, cfg, engine.DefaultLimits(), seed)
	w.unchecked = true

	lane := cell.Lane{Tenant: victim, Class: cell.Classes()[w.rng.IntN(2)]}
	x := &incident{manualMigration: &manualMigration{simulation: w, t: t, lane: lane}}
	s := &blameScene{incident: x}
	s.usual = []time.Duration{2 * time.Second, 100 * time.Millisecond}[seed%2]
	s.addWorker(16, "op")
	s.addWorker(reportSlots/2, report)
	s.addWorker(reportSlots/2, report)

	for _, id := range []cell.TenantID{victim, "t1", "t2", "t3", "t4", "t5"} {
		each := &stream{policy: tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault}}
		each.slots = 2 * s.usual.Seconds() / 6
		s.streams = append(s.streams, each)
		s.tenant(each.policy)
		s.arrive(each)
	}

	if seed%4 >= 2 {
		s.addReports(1)
	}
	s.pass(s.seconds(25, 120))
	return s
}

// addReports makes the tenants submit reports in turn, which need some slots in all.
func (s *blameScene) addReports(slots float64) {
	var next func(int)
	next = func(n int) {
		policy := s.streams[n%len(s.streams)].policy
		s.sendJobs(&stream{policy: policy, spec: engine.Spec{Operation: report}}, 1, reportRun)
		s.after(time.Duration(float64(reportRun)/slots), rankArrive, func() { next(n + 1) })
	}
	next(0)
}

// wantAccounts watches the late tenants. right judges each account.
func (s *blameScene) wantAccounts(seconds int, right func(cell.TenantID, cause.Account) bool) {
	s.t.Helper()
	for range seconds {
		s.pass(time.Second)
		for late, a := range s.lateAccounts {
			if id := late.policy.Tenant; !right(id, a) {
				s.t.Fatal(s.describe(id, a), a.Parts.Text())
			}
		}
	}
}

func TestAShortageOfOneKindOfWorkerIsNobodysFault(t *testing.T) {
	eachTwoPools(t, func(t *testing.T, s *blameScene) {
		s.addReports(10)

		s.wantAccounts(180, func(_ cell.TenantID, a cause.Account) bool {
			return a.Cause == cause.TooFewWorkers
		})
		s.wantIncident(1)
		s.wantNobodyBlamed()

		used, slots, _ := s.lead.Query().OperationSlots(s.now, report)
		if used < slots-1 || slots != reportSlots {
			t.Errorf("%d of %d slots for reports are in use", used, slots)
		}
	})
}

func TestAFloodOfOneKindOfJobStaysItsTenants(t *testing.T) {
	eachTwoPools(t, func(t *testing.T, s *blameScene) {
		flood := &stream{policy: s.streams[0].policy, spec: engine.Spec{Operation: report}}
		s.sendJobs(flood, 60, reportRun)
		s.wantAccounts(100, func(id cell.TenantID, a cause.Account) bool {
			return a.Cause == cause.OwnVolume && id == victim || a.Neighbour == victim && id != victim
		})
		s.wantCause(cause.OwnVolume)
	})
}

func TestAFloodOfMailExplainsNoLateReport(t *testing.T) {
	eachTwoPools(t, func(t *testing.T, s *blameScene) {
		s.addReports(10)
		s.pass(time.Minute)
		s.sendJobs(s.streams[1], 300, 2*time.Second)
		s.wantAccounts(30, func(id cell.TenantID, a cause.Account) bool {
			return a.Cause == cause.TooFewWorkers || id == s.streams[1].policy.Tenant
		})
	})
}

func TestTheLossOfOneKindOfWorkerIsNoTenantsFault(t *testing.T) {
	eachTwoPools(t, func(t *testing.T, s *blameScene) {
		s.addReports(2)
		s.pass(2 * time.Minute)
		s.workers[2].drain()
		s.addReports(0.5)
		s.pass(2 * time.Minute)
		s.wantCause(cause.TooFewWorkers)
		s.wantNobodyBlamed()
	})
}

// The reports are all that their workers run, but only a small part of their tenants' work.
func TestOneKindOfJobThatHangsIsNoTenantsFault(t *testing.T) {
	eachTwoPools(t, func(t *testing.T, s *blameScene) {
		s.arrive(&stream{policy: s.streams[0].policy, slots: 4})
		s.addReports(2)
		s.pass(3 * time.Minute)
		s.slower = map[cell.Operation]float64{report: 3000}
		s.pass(3 * time.Minute)
		s.wantCause(cause.TooFewWorkers)
	})
}

func TestNoTenantIsBlamedIfBothKindsOfJobHaveSlowed(t *testing.T) {
	eachTwoPools(t, func(t *testing.T, s *blameScene) {
		s.addReports(2)
		s.pass(3 * time.Minute)
		s.slower = map[cell.Operation]float64{report: 5, "op": 5}
		s.pass(3 * time.Minute)
		s.wantCause(cause.TooFewWorkers)
	})
}

// Each operation has few of the running jobs, but together they fill the cap.
func TestSeveralHungOperationsThatFillACapExplainLateMail(t *testing.T) {
	s := newTwoPools(t, 0)
	k := s.worker("reports", 100, 0)
	k.offer = []cell.Operation{"r0", "r1", "r2", "r3"}
	k.start()
	s.update(s.streams[0], func(p *tenancy.TenantPolicy) { p.RunningMax = 8 })
	s.arrive(&stream{policy: s.streams[0].policy, slots: 3.4})

	send := func(jobs float64, run time.Duration) {
		for _, op := range k.offer {
			for _, each := range s.streams {
				s.sendJobs(&stream{policy: each.policy, spec: engine.Spec{Operation: op}}, jobs, run)
			}
		}
	}
	for range 12 {
		send(1, time.Second)
		s.pass(30 * time.Second)
	}
	send(2, 8*time.Hour)
	s.pass(2 * time.Minute)

	s.wantCause(cause.Unexplained)
	s.wantIncident(30)
}
