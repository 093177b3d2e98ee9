package cause

import (
	"cmp"
	"slices"
)

// This file compares the tenants whose jobs have become slower. One such tenant may have its own
// inputs to blame. Several at the same time point to something that they share.

const (
	// A slower lane is evidence if it needs witnessSlotsMin slots, which a single long job does not.
	// It must also need witnessPartMin of what the lane that it excuses does, because among thousands
	// of small tenants some are always slow by chance.
	witnessSlotsMin, witnessPartMin = 1.5, 1.0 / 8
)

// RunsLonger reports whether a lane's run time has at least doubled.
func (l *Lane) RunsLonger() bool {
	usual := l.Load.usualDemand()
	return l.hangs() ||
		(usual > 0 && l.Run.Seconds()*float64(l.Load.usualRate.value) > riseMin*usual)
}

func (l *Lane) onlyLonger() bool { return l.RunsLonger() && !l.Load.Surged(0) }

// needs returns the slots that a lane holds or asks for, because slow lanes take turns at the slots.
func (l *Lane) needs() float64 { return max(l.held(), l.demand()) }

// findSlower returns the lanes whose jobs take longer than usual while no more of them arrive, in
// descending order of the slots that they need.
func findSlower(p *Pool) (slower []*Lane) {
	for _, l := range p.Lanes {
		if l.needs() >= witnessSlotsMin && l.onlyLonger() {
			slower = append(slower, l)
		}
	}
	slices.SortFunc(slower, func(a, b *Lane) int { return cmp.Compare(b.needs(), a.needs()) })
	return slower
}

// slowsWithOthers reports whether a lane's jobs take longer than usual, and another tenant's do too.
func (v *Verdict) slowsWithOthers(l *Lane) bool {
	at := slices.IndexFunc(v.slower, func(other *Lane) bool { return other.Tenant != l.Tenant })
	return at >= 0 && v.slower[at].needs() >= witnessPartMin*l.needs() && l.onlyLonger()
}
