package sched

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func TestFinishChargesAndLearnsButKeepsTheSlot(t *testing.T) {
	const cost = 70_000
	for name, c := range map[string]struct {
		private, completed bool
		charged            cell.Cost
		estimate           cell.Estimate
	}{
		"completed":   {completed: true, charged: cost, estimate: cell.Estimate{}.Observe(cost)},
		"interrupted": {charged: cost},
		"own worker":  {completed: true, private: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newRig(t, nil)
			job := d.add(Item{Lane: laneOf("a")})
			if c.private {
				d.NextPrivate(d.now, "a", []cell.Operation{"op"}, [2]bool{true, true})
			} else {
				d.Next(d.ask(d.offer))
			}

			d.Finish(Attempt{Job: job, Cost: cost, Ran: time.Second, Completed: c.completed})

			le, leased := d.Query().Lease(job)
			if !leased {
				t.Fatal("the job has no lease, want one until Drop")
			}
			if le.Charged != c.charged {
				t.Errorf("charge = %d, want %d", le.Charged, c.charged)
			}
			if got := d.Query().Estimate("a", "op"); got != c.estimate {
				t.Errorf("estimate = %+v, want %+v", got, c.estimate)
			}
			d.check()
		})
	}
}
