package measure

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func (f *fakeLeader) lastUse(window time.Duration) SlotUse {
	_, steps := f.c.Timeline(window)
	return steps[len(steps)-1]
}

func TestAFloodIsNamedAndItsWaitsAreKeptApart(t *testing.T) {
	f := newLeader(nil)
	for range 1500 {
		f.c.Ready(batch("hooli"), f.c.now)
	}
	for i, ready := range []int64{1500, 1000, 500, 3, 0} {
		waited := time.Duration(i+1) * time.Second
		flood := LaneSample{Ready: ready, Running: 9}
		if ready > 0 {
			flood.Oldest = waitFor(cell.WaitNeighbours, waited)
		}
		f.lanes["hooli"] = flood
		f.run("hooli", "op", waited, time.Second)
		f.run("acme", "op", 7*time.Millisecond, time.Millisecond)
		f.pass(time.Second)
		status, _ := f.c.StatusOf("hooli")
		want := ready > 0
		if (status == Flooding) != want || (len(f.c.Situation().Floods) == 1) != want {
			t.Errorf("with %d jobs, the status is %d", ready, status)
		}
		use := f.lastUse(time.Hour)
		if use.FloodWait != waited || !near(use.Waits[1].Wait, 7*time.Millisecond, 0) ||
			use.Users[0] != (SlotUser{"hooli", 9}) {
			t.Errorf("with %d jobs: %+v", ready, use)
		}
	}
	f.c.Forget("hooli")
	if strings.Contains(fmt.Sprint(f.c.timelines), "hooli") {
		t.Error("the timelines name a deleted tenant")
	}
}

func TestAFloodInTheOverflowQueueIsNamed(t *testing.T) {
	f := newLeader(nil)
	f.c.Watch(batch("hooli"))
	f.lanes["hooli"] = LaneSample{Sidelined: 1500, Running: 9}
	f.pass(time.Second)
	if floods := f.c.Situation().Floods; len(floods) != 1 || floods[0].Ready != 1500 {
		t.Errorf("%+v", floods)
	}
}

func TestAPausedBacklogIsNeitherAFloodNorAVictim(t *testing.T) {
	f := newLeader(nil)
	f.c.Watch(batch("acme"))
	f.lanes["acme"] = LaneSample{Ready: 500, Oldest: waitFor(cell.WaitPaused, time.Hour)}
	f.pass(time.Second)
	status, _ := f.c.StatusOf("acme")
	if use := f.lastUse(time.Hour); status != SelfDelayed || use.Waits[1].Wait+use.FloodWait > 0 {
		t.Errorf("status %d, %+v", status, use)
	}
}

// A flood that begins late in a long step must displace the tenants that the step already names.
func TestTimelinesAreBoundedAndNameALateFlood(t *testing.T) {
	f := newLeader(nil)
	f.slots = 100
	f.pass(48 * time.Hour)
	for i := range 30 {
		id := cell.TenantID(fmt.Sprint("t", i))
		f.c.Watch(batch(id))
		f.lanes[id] = LaneSample{Running: 1}
	}
	f.pass(6 * time.Minute)
	f.c.Watch(batch("hooli"))
	f.lanes["hooli"] = LaneSample{Running: 60}
	for range 120 {
		f.pass(3 * time.Second)
	}
	for window, want := range map[time.Duration]float64{10 * time.Minute: 60, 24 * time.Hour: 30} {
		step, steps := f.c.Timeline(window)
		use := f.lastUse(window)
		if step*time.Duration(len(steps)) != window || len(use.Users) > usersMax ||
			math.Abs(use.Users[0].Slots-want)+math.Abs(use.Used-30-want) > 0.01 {
			t.Errorf("%v in %d steps of %v, the last %+v", window, len(steps), step, use)
		}
	}
}
