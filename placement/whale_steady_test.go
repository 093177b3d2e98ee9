package placement_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
)

// clusterWithSpare returns the pooled cell c0 and the spare c1, which share 32 slots.
func clusterWithSpare() *clusterSpec {
	spec := sharedCluster(2)
	spec.cells[1].Kind, spec.cells[1].Spare = placement.KindDedicated, true
	return spec
}

// workload returns a tenant's sample of an hour.
type workload func(hour int) placement.Sample

func always(s placement.Sample) workload { return func(int) placement.Sample { return s } }

// during returns a workload that is idle outside a range of hours.
func during(from, hours int, s placement.Sample) workload {
	return func(hour int) placement.Sample {
		if hour < from || hour >= from+hours {
			return working(0, 0)
		}
		return s
	}
}

// daily repeats the first day of a workload.
func daily(w workload) workload { return func(hour int) placement.Sample { return w(hour % 24) } }

// whaleStory is the history of the first tenant of a cluster.
type whaleStory struct {
	named int // the hour of the first proposal, or 0
	alert bool
	moves []placement.Reason
}

// play runs the first tenant's workload for three weeks, beside ten neighbors in c0 that together
// start six jobs a second in four slots.
func (spec *clusterSpec) play(home cell.ID, load workload) whaleStory {
	return spec.playBeside(home, load, 10, working(0.6, 0.4))
}

// playBeside is play with other neighbors.
func (spec *clusterSpec) playBeside(
	home cell.ID, load workload, neighbors int, each placement.Sample,
) (story whaleStory) {
	spec.populate(1, placement.Tenant{Home: home})
	spec.populate(neighbors, placement.Tenant{Home: "c0"})

	for hour := range 21 * 24 {
		for i := range spec.tenants {
			sample := each
			if i == 0 {
				sample = load(hour)
			}
			spec.tenants[i].Profile = spec.tenants[i].Profile.Record(int64(firstHour+hour), sample)
		}

		at := hourStart(hour + 1)
		plan := placement.NewSnapshot(spec.cfg, at, spec.cells, spec.tenants, nil).Rebalance()
		for _, w := range plan.Whales {
			if w.Verdict == placement.VerdictPropose && story.named == 0 {
				story.named = hour + 1
			}
			story.alert = story.alert || w.NoCell()
		}

		for _, d := range plan.Decisions {
			story.moves = append(story.moves, d.Reason)
			spec.tenants[numberOf(d.Tenant)].Since = at
			spec.cells[1].ClaimedBy = ""
			if d.Reason == placement.ReasonWhale {
				spec.cells[1].ClaimedBy = d.Tenant
			}
		}
		spec.carryOut(plan)
	}
	return story
}

func TestWhoIsAWhale(t *testing.T) {
	reminders := placement.Sample{P95: placement.Load{Jobs: 12_000, Bytes: 6 << 20}, Counted: true}
	stays, leaves := []placement.Reason(nil), []placement.Reason{placement.ReasonWhale}
	returns := []placement.Reason{placement.ReasonWhale, placement.ReasonReturn}

	for name, c := range map[string]struct {
		load  workload
		named int
		moves []placement.Reason // with a spare
		alert bool               // without one
	}{
		"150 jobs a second":      {always(working(150, 1)), 6, leaves, true},
		"the same for a day":     {during(0, 24, working(150, 1)), 6, returns, true},
		"60 % of 15 a second":    {always(working(9, 1)), 73, leaves, false},
		"the same for a week":    {during(0, 7*24, working(9, 1)), 73, returns, false},
		"in office hours":        {daily(during(9, 8, working(27, 3))), 82, leaves, false},
		"under a fifth":          {load: always(working(1.4, 1))},
		"an import":              {load: during(20, 15, working(28, 10))},
		"an import of two days":  {load: during(23, 48, working(28, 10))},
		"reminders":              {load: always(reminders)},
		"60 % of the slot time":  {always(working(0.01, 6)), 73, stays, false},
		"under a tenth of slots": {load: always(working(0.01, 3))},
		"slots and jobs":         {always(working(9, 6)), 73, leaves, false},
	} {
		t.Run(name, func(t *testing.T) {
			got := clusterWithSpare().play("c0", c.load)
			if got.named != c.named || got.alert || !slices.Equal(got.moves, c.moves) {
				t.Errorf("with a spare: got %+v, want it named after %d hours, and the moves %v",
					got, c.named, c.moves)
			}

			noSpare := clusterWithSpare()
			noSpare.cells[1].Spare = false
			if got := noSpare.play("c0", c.load); got.alert != c.alert || len(got.moves) > 0 {
				t.Errorf("without a spare: got %+v, want the alert to be %t", got, c.alert)
			}
		})
	}
}

// These tenants already have a spare. Each keeps it, or returns once and for all.
func TestTenantsWithASpareDoNotFlap(t *testing.T) {
	// Every other day it crosses the threshold of a whale.
	wavering := func(hour int) placement.Sample { return working(1+float64(hour/24%2), 0.1) }
	weekdays := func(hour int) placement.Sample {
		return during(0, 5*24, working(9, 0.1))(hour % (7 * 24))
	}

	for name, c := range map[string]struct {
		load  workload
		moves int
	}{
		"a modest rate":   {load: always(working(9, 0.1))},
		"wavering":        {load: wavering},
		"only weekdays":   {load: weekdays},
		"long jobs":       {load: always(working(0.01, 6))},
		"a past import":   {during(0, 15, working(28, 10)), 1},
		"a twelfth":       {always(working(0.55, 0.1)), 1},
		"small reminders": {always(placement.Sample{P95: placement.Load{Jobs: 12_000}}), 1},
	} {
		spec := clusterWithSpare()
		spec.cells[1].ClaimedBy = "t000000"
		if got := spec.play("c1", c.load); len(got.moves) != c.moves {
			t.Errorf("%s: the moves are %v, want %d", name, got.moves, c.moves)
		}
	}
}

func TestUnfinishedJobsCountIfDeclared(t *testing.T) {
	spec := clusterWithSpare()
	spec.cells[0].Capacity.Jobs = 100_000
	reminders := placement.Sample{P95: placement.Load{Jobs: 12_000}, Counted: true}

	if got := spec.play("c0", always(reminders)); got.named != placement.WhaleHours {
		t.Errorf("got %+v, want a whale after %d hours", got, placement.WhaleHours)
	}
}

// The usual whale is the larger one by its unfinished jobs, but only the other burdens the cell.
func TestUrgentWhaleGetsTheLastSpare(t *testing.T) {
	usual := working(50, 1)
	usual.P95.Jobs = 50_000

	spec := clusterWithSpare()
	spec.populate(1, placement.Tenant{Home: "c0", Profile: lasting(96, usual)})
	urgent := spec.populate(1, placement.Tenant{Home: "c0", Profile: lasting(96, working(150, 1))})
	spec.populate(6, placement.Tenant{Home: "c0", Profile: lasting(96, working(1, 0.1))})

	plan := spec.snapshot().Rebalance()
	if len(plan.Whales) != 2 || len(plan.Decisions) != 1 || plan.Decisions[0].Tenant != urgent {
		t.Errorf("got %+v, want two whales, of which %s moves", plan, urgent)
	}
}

func TestEveryWhaleHasItsNextCommand(t *testing.T) {
	const create = "fairlead cell create "
	eu := []placement.Label{{Key: "residency", Value: "eu"}}
	own := []placement.Label{{Key: placement.LabelTenant, Value: "t000000"}}
	manyJobs, longJobs := lasting(96, working(150, 1)), lasting(96, working(0.01, 6))

	for name, c := range map[string]struct {
		profile placement.Profile
		change  func(spare *placement.Cell, whale *placement.Tenant)
		want    string
	}{
		"planned": {profile: manyJobs, want: "fairlead placement apply"},
		"growing": {profile: lasting(3, working(150, 1)), want: "fairlead tenant metrics t000000"},
		"no spare in its region": {
			manyJobs, func(_ *placement.Cell, w *placement.Tenant) { w.Rules.Require = eu },
			create + "spare-1 --kind dedicated --replicas 3 --label residency=eu",
		},
		"a forming spare": {
			manyJobs, func(c *placement.Cell, _ *placement.Tenant) { c.Phase = placement.PhaseForming },
			"fairlead cell get c1",
		},
		"pinned": {
			manyJobs, func(_ *placement.Cell, w *placement.Tenant) { w.Rules.Cell = "c0" },
			"fairlead tenant get t000000",
		},
		"slot time": {
			profile: longJobs,
			want: create + "dedicated-1 --kind dedicated --replicas 3 --label tenant=t000000 " +
				"--label pool=t000000; " + placement.PinnedWorkerCommand("dedicated-1"),
		},
		"slot time and a labeled cell": {
			longJobs, func(c *placement.Cell, _ *placement.Tenant) { c.Labels, c.Spare = own, false },
			"fairlead placement apply",
		},
	} {
		spec := clusterWithSpare()
		spec.cells[0].Replicas, spec.cells[0].Labels = 3, eu
		spec.populate(1, placement.Tenant{Home: "c0", Profile: c.profile})
		spec.populate(1, placement.Tenant{Home: "c0"})
		if c.change != nil {
			c.change(&spec.cells[1], &spec.tenants[0])
		}

		got := spec.snapshot().Rebalance().Whales
		if len(got) != 1 || strings.Join(got[0].Commands, "; ") != c.want {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
		}
	}
}

// In a cell of five tenants or fewer, a fifth of the load is merely a tenant's part.
func TestEqualTenantsAreNoWhales(t *testing.T) {
	for name, sample := range map[string]placement.Sample{
		"jobs": working(2, 0.1), "slot time": working(0.01, 5),
	} {
		for tenants := 1; tenants <= 5; tenants++ {
			spec := clusterWithSpare()
			spec.populate(tenants, placement.Tenant{Home: "c0", Profile: lasting(96, sample)})
			if tenants > 1 {
				spec.populate(3, placement.Tenant{Home: "c0", Profile: lasting(96, working(0, 0))})
			}

			if got := spec.snapshot().Whales(); len(got) > 0 {
				t.Errorf("%s: %d of %d equal tenants are whales", name, len(got), tenants)
			}
		}
	}
}

func TestLargestOfFewTenantsIsAWhale(t *testing.T) {
	for _, neighborRate := range []float64{0, 6} {
		spec := clusterWithSpare()
		whale := spec.populate(1, placement.Tenant{Home: "c0", Profile: lasting(96, working(9, 1))})
		spec.populate(1, placement.Tenant{Home: "c0", Profile: lasting(96, working(neighborRate, 1))})

		if got := spec.snapshot().Whales(); len(got) != 1 || got[0].Tenant != whale {
			t.Errorf("beside %v jobs a second: got %+v, want only %s", neighborRate, got, whale)
		}
	}
}

// Each of its two neighbors starts two jobs a second.
func TestFormerWhaleReturnsToItsEquals(t *testing.T) {
	for rate, returns := range map[float64]bool{2: true, 2.7: false, 9: false} {
		spec := clusterWithSpare()
		spec.cells[1].ClaimedBy = "t000000"
		spec.populate(1, placement.Tenant{Home: "c1", Profile: lasting(9*24, working(rate, 0.1))})
		spec.populate(2, placement.Tenant{Home: "c0", Profile: lasting(9*24, working(2, 0.1))})

		got := slices.ContainsFunc(spec.snapshot().Whales(), func(w placement.Whale) bool {
			return w.Verdict == placement.VerdictReturn
		})
		if got != returns {
			t.Errorf("at %v jobs a second: returns = %t, want %t", rate, got, returns)
		}
	}
}
