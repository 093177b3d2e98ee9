package placement_test

import (
	"math"
	"testing"
	"time"

	"github.com/fairlead/fairlead/placement"
)

// A tenant starts ten jobs a second for an hour, and its cell gets a new leader halfway.
func TestMeterCountsJobs(t *testing.T) {
	for name, c := range map[string]struct {
		counts [2]bool // by leader
		want   placement.Sample
	}{
		"both count":    {[2]bool{true, true}, placement.Sample{Started: 36_000, Counted: true}},
		"an upgrade":    {counts: [2]bool{false, true}},
		"a downgrade":   {counts: [2]bool{true, false}},
		"an older cell": {},
	} {
		var m placement.Meter
		var hours []placement.HourSample
		for minute := range int64(61) {
			r := placement.Reading{Counted: c.counts[minute/31]}
			if r.Counted {
				r.Started = minute % 31 * 600
			}
			hours = m.Observe(hourStart(0).Add(time.Duration(minute)*time.Minute), r)

			if got, _ := m.Current(); minute == 40 && got.Sample != c.want {
				t.Errorf("%s: the unfinished hour = %+v, want %+v", name, got, c.want)
			}
		}
		if len(hours) != 1 || hours[0].Sample != c.want {
			t.Errorf("%s: hours = %+v, want %+v", name, hours, c.want)
		}
	}
}

// Both cells of a migration report the same hour, and the second report has the sum.
func TestRepeatedHourCountsOnce(t *testing.T) {
	part, sum := working(1, 0), working(1, 0).Add(working(2, 0))
	got := placement.Profile{}.Record(firstHour, part).Record(firstHour, sum).Record(firstHour, sum)

	if want := (placement.Profile{}).Record(firstHour, sum); got != want {
		t.Errorf("days = %+v, want %+v", got.Days, want.Days)
	}
}

func TestUsedNamesWhatLoadsACell(t *testing.T) {
	backlog := working(1, 1)
	backlog.P95.Bytes = 1 << 29

	for name, c := range map[string]struct {
		sample placement.Sample
		pinned bool
		by     placement.Burden
		used   float64
	}{
		"long jobs":           {working(0.01, 12), false, placement.BurdenTenants, 0.0001},
		"long jobs if pinned": {working(0.01, 12), true, placement.BurdenSlots, 0.75},
		"tiny jobs":           {working(150, 1), false, placement.BurdenJobs, 0.15},
		"a backlog":           {backlog, false, placement.BurdenStorage, 0.5},
		"no count":            {uncounted(backlog), false, placement.BurdenStorage, 0.5},
	} {
		spec := sharedCluster(1)
		spec.cells[0].PinnedWorkers = c.pinned
		spec.populate(1, placement.Tenant{Home: "c0", Profile: lasting(1, c.sample)})

		l := spec.snapshot().Loads()[0]
		if l.UsedBy != c.by || math.Abs(l.Used-c.used) > 1e-9 || l.Counted != c.sample.Counted {
			t.Errorf("%s: used %v by %s, counted %t; want %v by %s",
				name, l.Used, l.UsedBy, l.Counted, c.used, c.by)
		}
	}
}

func TestSpareGoesToTheTenantThatBurdensItsCell(t *testing.T) {
	for name, c := range map[string]struct {
		declared float64
		pinned   bool
		want     int
	}{
		"shared workers":   {want: 1},
		"declared compute": {declared: 64, want: 1},
		"pinned workers":   {pinned: true, want: 0},
	} {
		spec := sharedCluster(2)
		spec.cells[0].Capacity, spec.cells[0].PinnedWorkers = compute(c.declared), c.pinned
		spec.cells[1].Kind, spec.cells[1].Spare = placement.KindDedicated, true
		spec.populate(1, placement.Tenant{Home: "c0", Profile: lasting(6, working(0.01, 30))})
		spec.populate(1, placement.Tenant{Home: "c0", Profile: lasting(6, working(150, 1))})

		got := spec.snapshot().Rebalance().Decisions
		if len(got) != 1 || numberOf(got[0].Tenant) != c.want {
			t.Errorf("%s: want only tenant %d to move, got %v", name, c.want, got)
		}
	}
}

// A steady tenant belongs either in the pool or in its own cell, and never moves in both directions.
// One with only long jobs stays where it is: see TestWhaleThatNeedsManySlotsKeepsItsCell.
func TestPromotionAndReturnAgree(t *testing.T) {
	samples := []placement.Sample{
		working(0.4, 0.1), working(1, 0.1), working(99, 0.1), working(101, 0.1),
		working(10, 15), uncounted(working(0, 30)),
		{P95: placement.Load{Jobs: 20_000}, Counted: true},
		{P95: placement.Load{Bytes: 1 << 28}, Counted: true},
	}
	for name, change := range map[string]func(*placement.Cell){
		"shared":   func(*placement.Cell) {},
		"pinned":   func(c *placement.Cell) { c.PinnedWorkers = true },
		"declared": func(c *placement.Cell) { c.Capacity = compute(64) },
	} {
		for _, sample := range samples {
			spec := sharedCluster(2)
			change(&spec.cells[0])
			spec.cells[1].Kind = placement.KindDedicated
			spec.populate(1, placement.Tenant{Home: "c0", Profile: lasting(10*24, sample)})
			spec.populate(1, placement.Tenant{Home: "c1", Profile: lasting(10*24, sample)})

			if got := spec.snapshot().Whales(); len(got) != 1 {
				t.Errorf("%s, %+v: want a promotion or a return, got\n%s", name, sample, whales(got))
			}
		}
	}
}
