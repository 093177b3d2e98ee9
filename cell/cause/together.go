package cause

// This file compares the tenants whose jobs have become slower. One such tenant may have its own
// inputs to blame. Several at the same time point to something that they share.

const (
	// A slower lane is evidence if it needs witnessSlotsMin slots, which a single long job does not.
	// It must also need witnessPartMin of what the lane that it excuses does, because among thousands
	// of small tenants some are always slow by chance.
	witnessSlotsMin, witnessPartMin = 1.5, 1.0 / 8
)

// slowerLanes has two lanes whose jobs take longer than usual while no more of them arrive. They
// need the most slots, belong to different tenants, and may be nil.
type slowerLanes struct{ first, second *Lane }

// RunsLonger reports whether a lane's run time has at least doubled.
func (l *Lane) RunsLonger() bool {
	usual := l.Load.usualDemand()
	return l.hangs() ||
		(usual > 0 && l.Run.Seconds()*float64(l.Load.usualRate.value) > riseMin*usual)
}

func (l *Lane) onlyLonger() bool { return l.RunsLonger() && !l.Load.Surged(0) }

// needs returns the slots that a lane holds or asks for, because slow lanes take turns at the slots.
func (l *Lane) needs() float64 { return max(l.held(), l.demand()) }

func (s *slowerLanes) add(l *Lane) {
	if l.needs() < witnessSlotsMin || !l.onlyLonger() {
		return
	}

	if s.first == nil || l.needs() > s.first.needs() {
		s.first, l = l, s.first
	}
	if l != nil && l.Tenant != s.first.Tenant && (s.second == nil || l.needs() > s.second.needs()) {
		s.second = l
	}
}

// slowsWithOthers reports whether a lane's jobs take longer than usual, and another tenant's do too.
func (v *Verdict) slowsWithOthers(l *Lane) bool {
	other := v.slower.first
	if other != nil && other.Tenant == l.Tenant {
		other = v.slower.second
	}
	return other != nil && other.needs() >= witnessPartMin*l.needs() && l.onlyLonger()
}
