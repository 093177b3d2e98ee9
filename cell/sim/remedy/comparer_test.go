package remedy

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/history/scene"
)

// load is acme's steady use of an operation that has workers of its own.
type load struct {
	operation cell.Operation
	workers   scene.Workers
	gap, run  time.Duration // between arrivals, and of each job
	pace      time.Duration // between starts
}

// forecastOf forecasts a cell that has had the loads for five minutes.
func forecastOf(t *testing.T, loads ...load) *Case {
	t.Helper()
	const now = 5 * time.Minute

	s := sceneAt(now, 0)
	s.Workers = nil
	var events []flight.Event
	for _, l := range loads {
		l.workers.Operations, l.workers.Classes = []cell.Operation{l.operation}, [2]bool{true, true}
		s.AddWorkers(l.workers)

		queue := scene.Jobs{Lane: batch("acme"), Operation: l.operation}
		for i := range int(now / l.gap) {
			began := time.Duration(i) * l.pace
			all := life("acme", i, time.Duration(i)*l.gap, began, began+l.run)
			for j := range all {
				all[j].Operation = l.operation
			}
			if began+l.run > now {
				all = all[:1]
				queue.Count++
				if queue.Count == 1 {
					queue.Since = all[0].At
				}
			}
			events = append(events, all...)
		}
		if queue.Count > 0 {
			s.Queues = append(s.Queues, queue)
		}
	}

	r := newRecording(t, s)
	r.add(append(events, slotsAt(0, s.Slots()))...)
	c := r.finish(cause.Diagnosis{Cause: cause.TooFewWorkers})
	c.Work = r.Forecast(start, now)
	return c
}

func TestAddedWorkersAreOfTheKindThatHelps(t *testing.T) {
	const s = time.Second
	one, three := scene.Workers{Count: 1, Slots: 2}, scene.Workers{Count: 3, Slots: 12}
	reports := load{"report", one, 2 * s, 8 * s, 4 * s}
	for name, c := range map[string]struct {
		mail, reports load
		want          cell.Operation
	}{
		"the rarer jobs are late": {load{"mail", three, s, s, s}, reports, "report"},
		"the commoner jobs are late": {
			load{"mail", one, s, 4 * s, 2 * s}, load{"report", three, 2 * s, s, 2 * s}, "mail",
		},
		"more jobs were late that had free slots": {
			load{"mail", three, s, s, 2 * s}, reports, "report",
		},
	} {
		x, kinds := compare(t, forecastOf(t, c.mail, c.reports))
		if x.Operation != c.want || x.Present != 1 || !kinds[Workers].Helps {
			t.Errorf("%s: %d workers of %s are present, and more have %+v",
				name, x.Present, x.Operation, kinds[Workers])
		}
	}
}

// Three workers of four slots are shared with another cell, which would use new slots too.
func TestACellGetsItsPartOfAddedWorkers(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		slots, more int64 // the cell's slots, and the workers that its load of 9 slots needs
	}{{7, 3}, {5, 9}, {0, 9}} {
		shared := scene.Workers{Count: 3, Slots: c.slots, Away: 12 - c.slots}
		x, kinds := compare(t, forecastOf(t, load{"mail", shared, s, 9 * s, 2 * s}))
		r := kinds[Workers]
		if x.Present != 3 || x.SlotsEach != 4 || !r.Helps || r.Workers != c.more {
			t.Errorf("with %d slots: %d workers of %d slots, and %d more (helps: %t)",
				c.slots, x.Present, x.SlotsEach, r.Workers, r.Helps)
		}
	}
}
