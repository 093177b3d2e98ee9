package stall

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// rig is an operation on 16 slots whose jobs have always taken a second.
type rig struct {
	Operation

	t     *testing.T
	now   cell.Instant
	facts Facts
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, facts: Facts{Slots: 16, Load: 1}}
	for range 100 {
		r.run(time.Second)
	}
	return r
}

// begin starts one job for each of some tenants.
func (r *rig) begin(tenants ...int) (jobs []*Job) {
	for _, n := range tenants {
		j := &Job{Tenant: cell.TenantID(fmt.Sprint(n)), Class: cell.ClassInteractive, Began: r.now}
		r.Begin(r.now, j)
		jobs = append(jobs, j)
	}
	return jobs
}

func (r *rig) wait(d time.Duration) { r.now = r.now.Add(d) }

func (r *rig) end(succeeded bool, jobs ...*Job) {
	for _, j := range jobs {
		r.Finish(r.now, j, succeeded)
		r.Dismiss(r.now, j)
	}
}

func (r *rig) run(d time.Duration) {
	jobs := r.begin(0)
	r.wait(d)
	r.end(true, jobs...)
}

func (r *rig) expect(want State) {
	r.t.Helper()
	if got := r.Review(r.now, r.facts); got != want {
		r.t.Errorf("the state is %d, want %d", got, want)
	}
}

func TestSilenceOnlySuggestsAHangUntilAJobIsOverdue(t *testing.T) {
	r := newRig(t)
	r.begin(1, 1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 2)
	r.wait(900 * time.Millisecond)
	r.expect(Hangs)
	if wait := r.HangConfirmed().Sub(r.now); wait != 1100*time.Millisecond {
		t.Errorf("the hang is confirmed in %v, want when the jobs are overdue, in 1.1s", wait)
	}

	r.wait(1200 * time.Millisecond)
	r.expect(Hangs)
	if r.HangConfirmed() > r.now {
		t.Error("overdue jobs do not confirm the hang")
	}
}

// A few jobs are overdue on any day, for example those of a worker that has just died.
func TestStragglersDoNotConfirmTheSilenceOfAWave(t *testing.T) {
	for stragglers := 1; stragglers <= 3; stragglers++ {
		r := newRig(t)
		r.begin([]int{1, 2, 3}[:stragglers]...)
		for range 3 {
			r.run(time.Second)
		}

		r.begin(4, 4, 4, 4, 4, 4, 5, 5, 5, 5, 5, 5)
		r.wait(900 * time.Millisecond)
		r.expect(Hangs)
		if r.HangConfirmed() <= r.now {
			t.Errorf("%d stragglers confirm a hang before the wave is due to finish", stragglers)
		}

		r.wait(200 * time.Millisecond)
		if r.HangConfirmed() > r.now {
			t.Errorf("beside %d stragglers, a wave that does not finish confirms no hang", stragglers)
		}
	}
}

func TestJobsThatFinishDoNotHideTheHangOfMost(t *testing.T) {
	r := newRig(t)
	r.begin(1, 1, 2, 2, 3, 3)
	for range 3 {
		r.run(time.Second)
	}

	r.expect(Hangs)
	if r.HangConfirmed() > r.now {
		t.Error("the hang of three tenants is only suspected, because a fourth finishes its jobs")
	}
}

func TestHangNeedsEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		tenants []int
		load    float64
		want    State
	}{
		"several tenants":        {[]int{1, 2, 3}, 1, Hangs},
		"one tenant":             {[]int{1, 1, 1, 1, 1, 1}, 1, Healthy},
		"within the usual slots": {[]int{1, 2, 3}, 4, Healthy},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.facts.Load = c.load
			r.begin(c.tenants...)
			r.wait(time.Second)
			r.expect(Healthy)
			r.wait(time.Minute)
			r.expect(c.want)
		})
	}
}

func TestTimeoutsNeitherEndAHangNorBecomeUsual(t *testing.T) {
	r := newRig(t)
	for range 1000 {
		jobs := r.begin(1, 2, 3)
		r.wait(time.Minute)
		r.expect(Hangs)
		r.Limit(r.now)
		r.end(false, jobs...)
		r.expect(Hangs)
	}

	r.run(time.Second)
	r.expect(Healthy)
	if r.Limited() || r.runs.mean != time.Second {
		t.Errorf("limited: %v; usual run time: %v", r.Limited(), r.runs.mean)
	}
}

func TestOperationThatIsNotLimitedLearnsItsNewRunTime(t *testing.T) {
	r := newRig(t)
	for range 10 {
		jobs := r.begin(1, 2, 3)
		r.wait(time.Minute)
		r.Review(r.now, r.facts)
		r.end(true, jobs...)
	}
	r.expect(Healthy)
}

func TestAnotherCellsHangCountsUntilAJobFinishesHere(t *testing.T) {
	r := newRig(t)
	r.facts.Elsewhere = Hangs
	r.expect(Hangs)
	if r.Reported() != Healthy {
		t.Error("the cell reports what it was told")
	}

	r.run(time.Second)
	r.expect(Healthy)
}

func TestFloodNeedsHalfOfTheSlotsAndASmallUsualLoad(t *testing.T) {
	for name, c := range map[string]struct {
		running int
		facts   Facts
		want    State
	}{
		"a backfill":         {8, Facts{Slots: 16, Waiting: 32}, Floods},
		"its part of a cell": {2, Facts{Slots: 16, Away: 12, Waiting: 32}, Floods},
		"a victim":           {7, Facts{Slots: 16, Waiting: 32}, Healthy},
		"a burst":            {8, Facts{Slots: 16, Waiting: 31}, Healthy},
		"the main work":      {8, Facts{Slots: 16, Waiting: 32, Load: 4}, Healthy},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.facts = c.facts
			r.begin(make([]int, c.running)...)
			r.expect(c.want)
		})
	}
}

func TestBulkhead(t *testing.T) {
	const unlimited = math.MaxInt64
	for name, c := range map[string]struct {
		worst State
		slots int64
		load  float64
		want  int64
	}{
		"the load and its margin": {Hangs, 16, 4, 9},
		"a small load":            {Hangs, 16, 0.01, 14},
		"no other load":           {Hangs, 16, 0, unlimited},
		"a full pool":             {Hangs, 16, 14, 1},
		"a flood on a full pool":  {Floods, 16, 14, 1},
		"work that fits":          {Floods, 16, 12, 3},
		"three slots":             {Hangs, 3, 1, unlimited},
		"no stall":                {Healthy, 16, 4, unlimited},
	} {
		var b Bulkhead
		pool := Pool{Slots: c.slots, Worst: c.worst, Healthy: c.load, Need: 2.5}
		got := b.SlotsMax(headroom.Settings{IdleMaxPercent: 25}, pool)
		if got != c.want {
			t.Errorf("%s: got %d slots, want %d", name, got, c.want)
		}
	}
}

func TestCellsFindAHangTogether(t *testing.T) {
	for name, c := range map[string]struct {
		waited   time.Duration
		finished int // on time, after the job has become overdue
		others   Evidence
		want     State
	}{
		"one overdue job in each":       {3 * time.Second, 0, Evidence{1, 1, 0}, Hangs},
		"none here":                     {time.Second, 0, Evidence{5, 5, 0}, Healthy},
		"most jobs elsewhere are usual": {3 * time.Second, 0, Evidence{6, 1, 0}, Healthy},
		"within the usual slots":        {3 * time.Second, 0, Evidence{2, 2, 3}, Healthy},
		"one long job among usual ones": {3 * time.Second, 5, Evidence{5, 5, 0}, Healthy},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.facts.Load = 0.1
			r.begin(1)
			r.wait(c.waited)
			r.expect(Healthy)
			for range c.finished {
				r.run(time.Second)
			}

			r.facts.Others = c.others
			r.expect(c.want)
		})
	}
}

func TestScopeOfAHang(t *testing.T) {
	const interactive, batch = cell.ClassInteractive, cell.ClassBatch
	for name, c := range map[string]struct {
		hung     []int
		class    cell.Class
		finishes int // by another tenant, in the interactive class
		want     Scope
	}{
		"all calls hang":          {[]int{1, 2, 3, 4, 5, 6}, interactive, 0, Everybody},
		"one call has finished":   {[]int{1, 2, 3, 4, 5, 6}, interactive, 1, Everybody},
		"two dead endpoints":      {[]int{1, 1, 1, 2, 2, 2}, interactive, 5, HungTenants},
		"long jobs of the others": {[]int{1, 2, 3, 4, 5, 6}, batch, 0, Backlogs},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			for _, n := range c.hung {
				r.Begin(r.now, &Job{Tenant: cell.TenantID(fmt.Sprint(n)), Class: c.class, Began: r.now})
			}
			r.wait(time.Minute)
			r.expect(Hangs)
			r.Limit(r.now)
			for range c.finishes {
				r.run(time.Second)
			}

			r.expect(Hangs)
			if got := r.Scope(interactive); got != c.want {
				t.Errorf("the scope is %d, want %d", got, c.want)
			}
			if told := r.Reported() == Hangs; told == (c.want == HungTenants) {
				t.Errorf("other cells are told: %v", told)
			}
		})
	}
}

func TestHangInOneClassSparesTheOther(t *testing.T) {
	hang := func(class cell.Class, tenants ...cell.TenantID) *rig {
		r := newRig(t)
		r.begin(9) // one slow interactive job
		for _, id := range tenants {
			r.Begin(r.now, &Job{Tenant: id, Class: class, Began: r.now})
		}
		r.wait(time.Minute)
		r.expect(Hangs)
		r.Limit(r.now)
		return r
	}

	if r := hang(cell.ClassBatch, "a", "b", "c", "d"); r.Scope(cell.ClassInteractive) != Backlogs {
		t.Error("a digest stops the interactive jobs")
	}

	r := hang(cell.ClassInteractive, "a", "a", "a", "b", "b", "b")
	for range 20 {
		r.run(time.Second)
	}
	r.expect(Hangs)
	if r.Scope(cell.ClassBatch) != HungTenants {
		t.Error("dead endpoints stop every tenant's batch jobs")
	}
}
