package remedy

import (
	"cmp"
	"math"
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
	everyday map[*replay.Stream]bool // the neighbor's streams outside its flood
	// unforeseen is set if one of those streams is too irregular for the forecast to continue it.
	unforeseen bool
	streamJobs map[*replay.Stream]int64 // in all of a stream's batches
	slotsMax   int64                    // the most that the cell has at any time
	err        error
}

func newComparer(c *Case) *comparer {
	comp := &comparer{
		Case: c, affected: map[*replay.Lane]bool{}, fleets: slices.Clone(c.Scene.Workers),
		streamJobs: map[*replay.Stream]int64{},
	}
	comp.Nothing, comp.Until = &Remedy{}, c.Work.To
	for _, l := range c.Affected {
		comp.affected[l] = true
	}
	for _, b := range c.Work.Batches {
		comp.streamJobs[b.Stream] += b.Jobs
	}
	for _, count := range c.Work.Slots {
		comp.slotsMax = max(comp.slotsMax, count.Slots)
	}

	slices.SortFunc(comp.fleets, func(a, b scene.Workers) int {
		return cmp.Or(cmp.Compare(b.Slots, a.Slots), cmp.Compare(a.Group, b.Group),
			slices.Compare(a.Operations, b.Operations))
	})
	gone := func(s *replay.Stream) bool {
		i := comp.fleetOf(s)
		return s.Started && (i < 0 || comp.fleets[i].Slots == 0)
	}
	if len(comp.fleets) == 0 || (!c.Work.Forecast && slices.ContainsFunc(c.Work.Streams, gone)) {
		comp.unify()
	}

	comp.findGrain()
	comp.findEveryday()
	return comp
}

// fleetOf returns the largest fleet that runs a stream, or -1.
func (comp *comparer) fleetOf(s *replay.Stream) int {
	if comp.uniform {
		return 0
	}
	hand := comp.Scene.Policy(s.Lane.ID.Tenant).Groups
	return slices.IndexFunc(comp.fleets, func(w scene.Workers) bool {
		return w.Serves(s.Lane.ID.Class, s.Operation, hand)
	})
}

func (comp *comparer) unify() {
	all := scene.Workers{Classes: [2]bool{true, true}, Slots: max(1, comp.Scene.Slots())}
	for _, w := range comp.fleets {
		all.Count, all.Away = all.Count+w.Count, all.Away+w.Away
	}

	comp.names = map[cell.Operation]cell.Operation{}
	for _, s := range comp.Work.Streams {
		if comp.names[s.Operation] != "" {
			continue
		}
		if len(all.Operations) < sched.OperationsMax {
			all.Operations = append(all.Operations, s.Operation)
		}
		comp.names[s.Operation] = all.Operations[len(all.Operations)-1]
	}

	slices.Sort(all.Operations)
	comp.fleets, comp.uniform = []scene.Workers{all}, true
}

// candidates returns a stream of the most affected lane for each fleet that may be short of
// workers. An operation that nobody offers comes first, and then the one with the most late jobs.
func (comp *comparer) candidates() (found []*replay.Stream) {
	jobs, streams := comp.streamJobs, slices.Clone(comp.Affected[0].Streams())
	unserved := func(s *replay.Stream) int64 { return -int64(min(0, comp.fleetOf(s))) * jobs[s] }
	slices.SortStableFunc(streams, func(a, b *replay.Stream) int {
		return cmp.Or(cmp.Compare(unserved(b), unserved(a)), cmp.Compare(b.Late, a.Late),
			cmp.Compare(jobs[b], jobs[a]))
	})

	for _, s := range streams {
		same := func(other *replay.Stream) bool { return comp.fleetOf(other) == comp.fleetOf(s) }
		if len(found) == 0 || (s.Late > 0 && !slices.ContainsFunc(found, same)) {
			found = append(found, s)
		}
	}
	if comp.fleetOf(found[0]) < 0 {
		return found[:1]
	}
	return found[:min(len(found), candidatesMax)]
}

// findAdded chooses the fleet that helps most when it is doubled. The count of late jobs cannot
// decide, because jobs may wait for something else than a slot, such as a budget.
func (comp *comparer) findAdded(candidates []*replay.Stream) {
	best, least := candidates[0], math.Inf(1)
	for i := 0; len(candidates) > 1 && i < len(candidates) && comp.err == nil; i++ {
		comp.addTo(candidates[i])
		r := &Remedy{Kind: Workers, Workers: max(1, comp.Present)}
		comp.err = comp.try(r)
		if r.Overdue+slack*comp.Nothing.Overdue < least {
			best, least = candidates[i], r.Overdue
		}
	}
	comp.addTo(best)
}

// addTo gives added workers the offer of the fleet that runs a stream.
func (comp *comparer) addTo(s *replay.Stream) {
	comp.added, comp.Operation = comp.fleetOf(s), s.Operation

	if comp.added < 0 {
		w := scene.Workers{Operations: []cell.Operation{s.Operation}, Classes: [2]bool{true, true}}
		for hand := comp.Scene.Policy(s.Lane.ID.Tenant).Groups; !w.Group.In(hand); {
			w.Group++
		}
		comp.added, comp.fleets = len(comp.fleets), append(comp.fleets, w)
	}

	w := comp.fleets[comp.added]
	comp.Present, comp.SlotsEach = w.Count, slotsEachDefault
	if w.Count > 0 {
		comp.SlotsEach = max(1, (w.Slots+w.Away)/w.Count)
	}
}

// slotsAdded returns the cell's part of a remedy's workers. Other cells are assumed to take as much
// of the new slots as of the present ones, but to leave one of each worker.
func (comp *comparer) slotsAdded(r *Remedy) int64 {
	w, slots := &comp.fleets[comp.added], r.Workers*comp.SlotsEach
	return max(r.Workers, slots-slots*w.Away/max(1, w.Slots+w.Away))
}

// findGrain groups short jobs if there are too many. A group stays far below the SLO, and short by
// the scheduler's measure, so that grouping does not change lateness.
func (comp *comparer) findGrain() {
	var jobs int64
	for _, b := range comp.Work.Batches {
		jobs += b.Jobs
	}

	startsMax := comp.Work.Bounds.StartsMax
	if jobs <= int64(startsMax) {
		return
	}

	apart := comp.Work.To.Sub(comp.Work.From) / time.Duration(startsMax)
	grain := min(apart*time.Duration(2*max(comp.slotsMax, 1)), time.Second)
	for _, l := range comp.Affected {
		grain = min(grain, l.Objective.Within/10)
	}

	withinHalfGrain := func(b replay.Batch) bool { return 2*b.Run <= grain }
	if slices.ContainsFunc(comp.Work.Batches, withinHalfGrain) {
		comp.Grain = grain
	}
}
