package headroom

import "github.com/fairlead/fairlead/cell"

// Tally sums all events that a [Need] has seen, so that another Need can follow several.
type Tally struct {
	Taken, Released float64
	// Lessons counts the calls of Learn, and Learned sums their inflows.
	Lessons int64
	Learned float64
}

// Plus returns the sums of both tallies.
func (t Tally) Plus(other Tally) Tally {
	return Tally{
		Taken: t.Taken + other.Taken, Released: t.Released + other.Released,
		Lessons: t.Lessons + other.Lessons, Learned: t.Learned + other.Learned,
	}
}

// Since returns the events after an earlier tally.
func (t Tally) Since(old Tally) Tally {
	return Tally{
		Taken: max(0, t.Taken-old.Taken), Released: max(0, t.Released-old.Released),
		Lessons: max(0, t.Lessons-old.Lessons), Learned: max(0, t.Learned-old.Learned),
	}
}

// Tally returns the need's events so far.
func (n *Need) Tally() Tally { return n.tally }

// Replay applies the recent events of another need.
func (n *Need) Replay(now cell.Instant, t Tally) {
	n.Release(t.Released)
	n.Take(t.Taken)

	// Only the mean of the inflows is known, but the need is their upper range. Jobs that finish
	// together have mostly started together, and each of them met one more than the last.
	lessons := min(t.Lessons, memory)
	mean := t.Learned / float64(max(1, t.Lessons))
	middle := float64(lessons-1) / 2
	step := min(1, max(0, mean-1)/max(0.5, middle))
	for i := range lessons {
		n.Learn(now, mean+step*(float64(i)-middle))
	}
}

// SetInflow replaces the inflow with that of a need that has seen more events.
func (n *Need) SetInflow(inflow float64) { n.inflow = inflow }

// Inherit raises the need to one that was learned elsewhere.
func (n *Need) Inherit(now cell.Instant, slots float64) {
	if slots > n.slots {
		n.slots = slots
		n.gaps.Observe(now)
	}
}
