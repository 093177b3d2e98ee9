package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/tree"
)

// lending tracks each class's readiness as last observed. A class lends its idle slots after it has
// been quiet for long enough, and reclaims them after it has been short for too long.
//
// A class is quiet for an offer set while none of its lanes can run there, counted from the
// scheduler's start or the last time one could. This is tracked per set because a worker that
// cannot run the class's jobs is of no use to it, so not lending that worker's slot would only
// waste it. A class whose jobs could run but for the slots that it has lent to a fan-out is not
// quiet either.
type lending struct {
	began cell.Instant
	ready [2]uint64                  // by cell.Class.Index, the sets with a runnable job
	last  [2][OffersMax]cell.Instant // when it last had one; 0 for never
	// The sets in which a fan-out of the other class crowds it out; see headroom_fanout.go
	crowded [2]uint64
	// Since when the class has had runnable jobs while below its nominal share, or 0
	short [2]cell.Instant
	retry [2]cell.Instant         // when to search for revocable leases again
	tiers [2][OffersMax]tree.Tier // the tier of the class's latest grant in the set
}

// begin resets the state of an offer set.
func (l *lending) begin(set int) {
	for i := range l.last {
		l.ready[i] &^= 1 << set
		l.crowded[i] &^= 1 << set
		l.last[i][set], l.tiers[i][set] = 0, tree.TierNone
	}
}

// crowdedOut reports whether class i waits for a fan-out to return its slots in an offer set.
func (l *lending) crowdedOut(i int, set drr.SetID) bool { return l.crowded[i]>>set&1 == 1 }

// lends reports whether class i lends its idle slots in an offer set. If not, it also returns when
// lending begins if the class stays quiet, or 0 if the class is not quiet.
func (co *core) lends(i int, set drr.SetID) (bool, cell.Instant) {
	if co.lending.crowdedOut(i, set) {
		return false, 0
	}

	after := co.bulkheads.cfg[i].LendAfter
	if after == 0 || co.separatesClasses(set) {
		return true, 0
	}
	if co.lending.ready[i]&(1<<set) != 0 {
		return false, 0
	}
	at := max(co.lending.began, co.lending.last[i][set]).Add(after)
	return at <= co.now, at
}

// separatesClasses reports whether each of an offer set's workers accepts only one class, so that
// neither class could use a slot that the other leaves idle.
func (co *core) separatesClasses(set drr.SetID) bool {
	o := co.offers.sets[set]
	return o != nil && o.pools[bothClasses].slots == 0 && o.pools[0].slots+o.pools[1].slots > 0
}

// mayTake reports whether class i may have another lease in an offer set.
func (co *core) mayTake(i int, set drr.SetID) bool {
	lent, _ := co.lends(1-i, set)
	return co.bulkheads.mayTake(i, lent) && !co.lending.crowdedOut(1-i, set)
}

// awaitsLending reports whether only lend_after keeps class i from another lease in the set, and
// until when, or 0 if that is unknown.
func (co *core) awaitsLending(i int, set drr.SetID) (bool, cell.Instant) {
	lent, at := co.lends(1-i, set)
	return !lent && !co.mayTake(i, set) && co.bulkheads.mayTake(i, true), at
}

// lendWake returns the next time at which a class begins to lend slots that the other one awaits,
// or 0.
func (co *core) lendWake() cell.Instant {
	var wake cell.Instant
	for i := range 2 {
		waiting := co.lending.ready[i]&co.offers.live | co.sidelinedSets(i)
		for sets := waiting; sets != 0; sets &= sets - 1 {
			if awaits, at := co.awaitsLending(i, first(sets)); awaits {
				wake = sooner(wake, at)
			}
		}
	}
	return wake
}

// sooner returns the earlier of two times, where 0 is never.
func sooner(a, b cell.Instant) cell.Instant {
	if a == 0 || (b != 0 && b < a) {
		return b
	}
	return a
}
