package remedy

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/scene"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/sim/replay"
)

// comparer holds the state that the trials of one comparison share.
type comparer struct {
	*Case
	Comparison

	// fleets are the cell's workers. Their slot counts are proportions of the cell's total at any
	// time.
	fleets []scene.Workers
	added  int // the fleet that gets more workers
	// uniform is set if the workers of that time are unknown. Every slot then runs everything.
	uniform  bool
	names    map[cell.Operation]cell.Operation // substitutes for operations beyond a worker's limit
	affected map[*replay.Lane]bool
	err      error
}

func newComparer(c *Case) *comparer {
	x := &comparer{Case: c, affected: map[*replay.Lane]bool{}, fleets: slices.Clone(c.Scene.Workers)}
	x.Nothing, x.Until = &Remedy{}, c.Work.To
	for _, l := range c.Affected {
		x.affected[l] = true
	}
	slices.SortFunc(x.fleets, func(a, b scene.Workers) int {
		return cmp.Or(cmp.Compare(b.Slots, a.Slots), cmp.Compare(a.Group, b.Group),
			slices.Compare(a.Operations, b.Operations))
	})
	gone := func(s *replay.Stream) bool { return s.Started && x.fleetOf(s) < 0 }
	if len(x.fleets) == 0 || !c.Work.Forecast && slices.ContainsFunc(c.Work.Streams, gone) {
		x.unify()
	}
	x.findAdded()
	x.findGrain()
	return x
}

// fleetOf returns the largest fleet that runs a stream, or -1.
func (x *comparer) fleetOf(s *replay.Stream) int {
	if x.uniform {
		return 0
	}
	hand := x.Scene.Policy(s.Lane.ID.Tenant).Groups
	return slices.IndexFunc(x.fleets, func(w scene.Workers) bool {
		return w.Serves(s.Lane.ID.Class, s.Operation, hand)
	})
}

func (x *comparer) unify() {
	all := scene.Workers{Classes: [2]bool{true, true}, Slots: max(1, x.Scene.Slots())}
	for _, w := range x.fleets {
		all.Count += w.Count
	}
	x.names = map[cell.Operation]cell.Operation{}
	for _, s := range x.Work.Streams {
		if x.names[s.Operation] != "" {
			continue
		}
		if len(all.Operations) < sched.OperationsMax {
			all.Operations = append(all.Operations, s.Operation)
		}
		x.names[s.Operation] = all.Operations[len(all.Operations)-1]
	}
	slices.Sort(all.Operations)
	x.fleets, x.uniform = []scene.Workers{all}, true
}

// findAdded chooses the offer of added workers: preferably an operation that nobody offers, and
// otherwise the most common one of the most affected lane.
func (x *comparer) findAdded() {
	jobs := map[*replay.Stream]int64{}
	for _, b := range x.Work.Batches {
		jobs[b.Stream] += b.Jobs
	}
	unserved := func(s *replay.Stream) int64 { return -int64(min(0, x.fleetOf(s))) * jobs[s] }
	s := slices.MaxFunc(x.Affected[0].Streams(), func(a, b *replay.Stream) int {
		return cmp.Or(cmp.Compare(unserved(a), unserved(b)), cmp.Compare(jobs[a], jobs[b]))
	})
	x.added, x.Operation = x.fleetOf(s), s.Operation
	if x.added < 0 {
		w := scene.Workers{Operations: []cell.Operation{s.Operation}, Classes: [2]bool{true, true}}
		for hand := x.Scene.Policy(s.Lane.ID.Tenant).Groups; !w.Group.In(hand); {
			w.Group++
		}
		x.added, x.fleets = len(x.fleets), append(x.fleets, w)
	}
	w := x.fleets[x.added]
	x.Present, x.SlotsEach = w.Count, slotsEachDefault
	if w.Count > 0 {
		x.SlotsEach = max(1, w.Slots/w.Count)
	}
}

// findGrain groups short jobs if there are too many. A group stays far below the SLO, and short by
// the scheduler's measure, so that grouping does not change lateness.
func (x *comparer) findGrain() {
	var jobs, slots int64
	for _, b := range x.Work.Batches {
		jobs += b.Jobs
	}
	for _, c := range x.Work.Slots {
		slots = max(slots, c.Slots)
	}
	startsMax := x.Work.Bounds.StartsMax
	if jobs <= int64(startsMax) {
		return
	}
	apart := x.Work.To.Sub(x.Work.From) / time.Duration(startsMax)
	grain := min(apart*time.Duration(2*max(slots, 1)), time.Second)
	for _, l := range x.Affected {
		grain = min(grain, l.Objective.Within/10)
	}
	if slices.ContainsFunc(x.Work.Batches, func(b replay.Batch) bool { return 2*b.Run <= grain }) {
		x.Grain = grain
	}
}
