package sim

import (
	"cmp"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// generateCrowd returns a scene in which long jobs take most of the slots, and many backlogs then
// arrive. Some of the backlogs are floods, and some of the long jobs are bursts.
func generateCrowd(seed uint64) *scene {
	s := newScene(seed)
	s.shape = shape{
		Name: fmt.Sprint(seed), Slots: int(s.logUniform(4, 129)), Tenants: 40,
		Load: s.logUniform(0.02, 0.4), Run: s.logUniform(0.5, 30), Tail: oneOf(s, "narrow", "wide"),
		Burst: oneOf(s, 1, 1, 3), SameClass: true,
	}
	s.FloodRun = s.Run * s.logUniform(0.2, 5)
	s.From, s.To = 20*s.Run, 150*s.Run
	s.addSmall()

	long := int(float64(s.Slots) * (0.5 + 0.45*s.random.Float64()))
	for i := range long {
		tenant := fmt.Sprint("long", s.random.IntN(long))
		at := s.From/2 + float64(i)*s.Run/20
		s.add(cohortMedium, tenant, "archive", at, s.runTime(s.To/2))
	}

	for i := range int(float64(s.Slots) * s.logUniform(0.4, 4)) {
		tenant, at := fmt.Sprint("crowd", i), s.From*(1+s.random.Float64())
		for range int(s.logUniform(3, 40)) {
			s.add(cohortFlood, tenant, "export", at, s.runTime(s.FloodRun))
		}
	}
	s.addOthers()
	return s
}

// TestNoTenantStarvesOnGeneratedScenes asserts the manual's bound on starvation. -scenes.count runs
// more seeds.
func TestNoTenantStarvesOnGeneratedScenes(t *testing.T) {
	for _, kind := range []struct {
		name     string
		generate func(uint64) *scene
		count    uint64
	}{
		{"crowd", generateCrowd, testenv.Size[uint64](5, 40)},
		{"day", generateDay, testenv.Size[uint64](1, 10)},
		{mixHangs, inMix(mixHangs), testenv.Size[uint64](1, 3)},
	} {
		for i := range cmp.Or(*sceneCount, kind.count) {
			t.Run(fmt.Sprint(kind.name, "/", *sceneFirst+i), func(t *testing.T) {
				s := kind.generate(*sceneFirst + i)
				s.separateOperations()
				s.checkStarvation(t, s.play(t, s.jobs, s.policy(t, sched.IsolationBalanced, 25)))
			})
		}
	}
}

// separateOperations gives every tenant operations of its own, which therefore never stall. The
// bound does not cover the jobs of a stalled operation.
func (s *scene) separateOperations() {
	for i := range s.jobs {
		traits := *s.jobs[i].Traits
		traits.Operation = cell.Operation(traits.Tenant) + "." + traits.Operation
		s.jobs[i].Traits = &traits
	}
}

// tenantLedger counts a tenant's jobs. backlog is set from its third job until none waits.
type tenantLedger struct {
	waiting, running int
	backlog          bool
}

// starvationLedger follows a scene's events, without any state of the scheduler.
type starvationLedger struct {
	tenants   map[string]*tenantLedger
	ofBacklog map[*Record]bool // the running jobs that started from a backlog
	busy      int
	// slotless counts the interactive tenants with a waiting job and no running one.
	slotless, backlogs int

	// load has all finished jobs, so loadMax is at least the load of the tenants that are not large.
	load    headroom.Load
	loadMax float64
	began   time.Duration // the first start
}

func (l *starvationLedger) apply(e sceneEvent) {
	job := e.record.Job
	tenant := cmp.Or(l.tenants[job.Tenant], &tenantLedger{})
	l.tenants[job.Tenant] = tenant
	l.count(tenant, job, -1)

	switch e.kind {
	case eventArrival:
		tenant.waiting++
	case eventStart:
		tenant.waiting--
		tenant.running++
		l.began = min(l.began, e.at)
		if tenant.backlog {
			l.ofBacklog[e.record] = true
		}
	case eventEnd:
		tenant.running--
		delete(l.ofBacklog, e.record)

		settings := headroom.Settings{KeepFor: policy.Default().Sched.KeepFor}
		l.load.Finish(epoch.Add(e.at), settings, 1, job.Service)
		l.loadMax = max(l.loadMax, l.load.Slots(epoch.Add(e.at), epoch.Add(l.began), settings))
	}

	many := tenant.waiting+tenant.running > headroom.QuietJobs
	tenant.backlog = tenant.waiting > 0 && (tenant.backlog || many)
	l.count(tenant, job, 1)
}

// count adds a tenant to the sums, or removes it if by is -1.
func (l *starvationLedger) count(tenant *tenantLedger, job *Job, by int) {
	l.busy += by * tenant.running
	if tenant.backlog {
		l.backlogs += by
	}

	// The batch class may also wait for slots that its bulkhead does not lend yet.
	if tenant.waiting > 0 && tenant.running == 0 && job.Class == cell.ClassInteractive {
		l.slotless += by
	}
}

// allowance returns the slots that backlogs must hold before a tenant may wait beside idle ones.
func (l *starvationLedger) allowance(slots int) float64 {
	allowance := min(float64(slots)/2, float64(slots)-l.loadMax)
	if l.backlogs > 64 {
		allowance /= 2
	}
	return max(1, allowance)
}

// checkStarvation verifies the bound after every instant at which something happened.
func (s *scene) checkStarvation(t *testing.T, records []Record) {
	t.Helper()
	l := starvationLedger{
		tenants: map[string]*tenantLedger{}, ofBacklog: map[*Record]bool{}, began: math.MaxInt64,
	}

	events := eventsOf(records)
	for i, e := range events[:len(events)-1] {
		l.apply(e)
		lasts := events[i+1].at-e.at > time.Millisecond && e.at < seconds(s.To)
		idle := s.Slots - s.Reserved - l.busy
		if !lasts || l.slotless == 0 || idle < 2 {
			continue
		}

		if held, want := len(l.ofBacklog), l.allowance(s.Slots); float64(held) < want {
			t.Fatalf("at %v, %d tenants have no slot beside %d idle ones, and backlogs hold %d, "+
				"want at least %.1f, in %+v", e.at, l.slotless, idle, held, want, s.shape)
		}
	}
}

// A crowd that had half of the slots would leave too few for everyday jobs that need more. With
// one operation, that operation's bulkhead applies too.
func TestCrowdLeavesTheEverydayLoad(t *testing.T) {
	for _, load := range []float64{0.4, 0.6, 0.8} {
		for _, crowd := range []struct{ tenants, operations int }{{50, 50}, {700, 50}, {700, 1}} {
			s := newScene(1)
			s.shape = shape{
				Slots: 64, Tenants: 3000, Load: load, Run: 10, Tail: "narrow", Burst: 1,
				SameClass: true, From: 300, To: 700,
			}
			s.addSmall()
			for i := range 3500 {
				op := cell.Operation(fmt.Sprint("export", i%crowd.operations))
				s.add(cohortFlood, fmt.Sprint("crowd", i%crowd.tenants), op, s.From, s.runTime(s.Run))
			}
			s.addOthers()

			if wait := s.result(t, sched.IsolationBalanced).Small.P95; wait > s.Run/2 {
				t.Errorf("a load of %v waits %.1f s at p95 beside %d backlogs, want at most %v s",
					load, wait, crowd.tenants, s.Run/2)
			}
		}
	}
}
