package cause

import (
	"testing"
	"time"
)

// On few slots, an operation often has no running job for a moment.
func TestGeneralSlowdownSurvivesUnevenSlots(t *testing.T) {
	for run, want := range map[time.Duration]Reason{
		4 * time.Second: SlowJobs, time.Minute: SlowOperation,
	} {
		lane := &Lane{Slow: []*Slowdown{
			{Operation: "hook", Run: run, UsualRun: time.Second, Held: 8, UsualHeld: 1},
			{Operation: "report", Run: 4 * time.Second, UsualRun: time.Second, UsualHeld: 3},
		}}
		pool := &Pool{Lanes: []*Lane{lane}, Installed: 8, UsualLoad: 4}
		v := Verdict{pool: pool, sharedCauses: findSharedCauses(pool)}
		if got := v.accountOfSlowdown(lane, v.slowest).Cause; got != want {
			t.Errorf("with hooks of %v, the cause is %v, want %v", run, got, want)
		}

		lane.Was.Cause, lane.Slow = SlowJobs, lane.Slow[:1]
		v.sharedCauses = findSharedCauses(pool)
		if got := v.accountOfSlowdown(lane, v.slowest).Cause; got != want {
			t.Errorf("once only hooks of %v seem slow, the cause is %v, want %v", run, got, want)
		}
	}
}

func TestHeldSlotsDoNotExcuseTripledDemand(t *testing.T) {
	for demand, want := range map[float32]bool{4: true, 6: false, 20: false} {
		lane := &Lane{Load: Load{demand: demand, usual: mean{value: 2, seconds: 60}}}
		v := Verdict{pool: &Pool{Lanes: []*Lane{lane}, Slots: 24, Held: Held{Quiet: 4}}, used: 20}
		if got := v.excuses(lane); got != want {
			t.Errorf("a demand of %v instead of 2: excused = %v, want %v", demand, got, want)
		}
	}
}
