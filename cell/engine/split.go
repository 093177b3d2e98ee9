package engine

import "github.com/fairlead/fairlead/cell"

// Split reports whether this cell has exactly one of the tenant's classes. Unlike [Tenant.Apart],
// it counts a fenced lane as still here.
func (t *Tenant) Split() bool { return t.lanes[0].countsLeases() != t.lanes[1].countsLeases() }

// SplitSince returns when the tenant was split. It returns 0 if the tenant is not split, or was
// split without [ModeFact.TimeSplit].
func (t *Tenant) SplitSince() cell.Instant { return max(t.lanes[0].splitAt, t.lanes[1].splitAt) }

// SplitByDeparture reports whether the tenant is split because a class has left this cell. It is
// false if a class has arrived instead, or if the class that stayed has changed its mode since.
func (t *Tenant) SplitByDeparture() bool {
	here := t.lanes[0]
	if !here.countsLeases() {
		here = here.other()
	}

	away := here.other()
	return t.Split() && away.Mode == cell.ModeStandby && away.opened > here.opened
}

// beginSplit stores the time in the lane that is here, if the tenant is split.
func (s *State) beginSplit(t *Tenant) {
	for _, l := range t.lanes {
		if t.Split() && l.countsLeases() {
			s.touchLane(l)
			s.ownMigration(l)
			l.splitAt = s.time
		}
	}
}

// endSplit forgets that time, unless the tenant is still split.
func (s *State) endSplit(t *Tenant) {
	for _, l := range t.lanes {
		if l.splitAt != 0 && !t.Split() {
			s.touchLane(l)
			l.splitAt = 0
		}
	}
}
