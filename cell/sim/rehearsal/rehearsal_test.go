package rehearsal_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/scene"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/sim/rehearsal"
	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func TestOutcomes(t *testing.T) {
	for name, c := range map[string]struct {
		reserved cell.Rate
		load     float64
		busy     int64 // slots that the neighbour's recorded jobs take, of 20
		run      time.Duration
		want     string // SLO met as recorded, others affected, SLO met in the flood
	}{
		"within the reservation":              {6, 0, 2, 10 * time.Second, "true [] true"},
		"far beyond it":                       {1, 12, 2, 10 * time.Second, "true [] false"},
		"beyond the cell":                     {6, 25, 2, 10 * time.Second, "false [] false"},
		"long jobs keep lent slots":           {8, 0, 2, time.Hour, "true [] false"},
		"a neighbor relied on spare capacity": {6, 0, 18, 10 * time.Second, "true [globex] true"},
	} {
		const from, to = 1e18, 1e18 + cell.Instant(time.Hour)
		s := &scene.Scene{Sched: sched.DefaultConfig(), Objectives: tenancy.DefaultObjectives()}
		s.SetPolicy(s.Policy("globex"))
		lane := &replay.Lane{ID: cell.Lane{Tenant: "globex", Class: cell.ClassBatch}}
		x := &rehearsal.Case{
			Scene: s, Slots: 20, Tenant: s.Policy("acme"), Class: cell.ClassBatch, Load: c.load,
			Work: &replay.Work{From: from, To: to, Batches: []replay.Batch{{
				Stream: &replay.Stream{Lane: lane}, First: from, Last: to,
				Jobs: c.busy * int64(time.Hour/c.run), Run: c.run,
			}}},
		}
		x.Tenant.Reservation[1] = c.reserved * cell.Unit
		x.Assume()
		usual, errUsual := x.BesideRecorded()
		flood, errFlood := x.BesideFlood()
		got := fmt.Sprint(usual.Kept, usual.Affected, flood.Kept)
		if got != c.want || errUsual != nil || errFlood != nil {
			t.Errorf("%s: %+v, %v; in a flood %+v, %v", name, usual, errUsual, flood, errFlood)
		}
	}
}
