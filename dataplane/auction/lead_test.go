package auction

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sharing"
)

// flooding returns the status of a cell whose flood has some leases.
func (r *rig) flooding(leases int64) *sharing.Status {
	b := backlog(1)
	b.Leases = leases
	return r.status(b)
}

func TestFloodRepaysOnlyWhatItGainedWhileItsRivalWaited(t *testing.T) {
	for waited, want := range map[bool]map[cell.ID]int64{
		false: {"early": 20, "late": 20},
		true:  {"early": 10, "late": 30}, // it keeps half of its share
	} {
		r := newRig(t, "early", "late")
		for range 100 {
			r.wait(time.Second)
			r.show("early", r.flooding(40))
			if waited {
				r.show("late", r.flooding(0))
			}
		}

		r.show("early", r.flooding(0))
		r.show("late", r.flooding(0))
		r.want(r.open(pollOf("w", 1, 40)), want)
	}
}

func TestFloodWaitsBrieflyForARivalThatHasNotHeardOfAWorker(t *testing.T) {
	r := newRig(t, "informed", "behind")
	show := func(id cell.ID, leases, largeMax int64) {
		status, limits := r.flooding(leases), headroom.NoLimits()
		limits.LargeMax = largeMax
		status.Demands = []sharing.Demand{
			{Pools: []sharing.PoolID{offer.ID()}, Limits: limits, FloodRun: time.Minute},
		}
		r.show(id, status)
	}
	show("informed", 10, 48)
	show("behind", 8, 0)

	r.want(r.open(pollOf("new", 1, 8)), nil)
	r.wait(time.Second)
	r.want(r.Next(r.now), map[cell.ID]int64{"informed": 8})
}

func TestShareOfLessThanASlotIsMetOverTime(t *testing.T) {
	ids := []cell.ID{"a", "b", "c"}
	r, wins := newRig(t, ids...), map[cell.ID]int{}
	for n := range 90 {
		for _, id := range ids {
			r.show(id, r.flooding(0))
		}

		session := fmt.Sprint(n)
		turn := r.only(r.open(pollOf(session, 1, 1)))
		r.Finish(r.now, turn, Result{Granted: 1, Status: r.flooding(1)})
		r.Respond(r.now, session)
		wins[turn.Cell]++
		r.wait(time.Second)
	}

	for _, id := range ids {
		if wins[id] != 30 {
			t.Errorf("cell %s had the slot %d times, want 30", id, wins[id])
		}
	}
}
