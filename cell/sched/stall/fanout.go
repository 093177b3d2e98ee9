package stall

import "github.com/fairlead/fairlead/cell/sched/headroom"

// FanOutNearsLimit reports whether a fan-out with so many leases is on its way to being limited.
//
// A flood of the other class must not take slots back meanwhile. The fan-out would never reach the
// [Bulkhead], so the everyday jobs of its own class would wait behind all of its tenants. The limit
// lets those jobs pass, and also returns the flood's slots.
func (p Pool) FanOutNearsLimit(leases int64, use headroom.Use) bool {
	if p.Healthy < loadMin {
		return false
	}
	if p.Taken == 0 {
		return 2*(leases-1) < p.Slots // it floods only once it has half of the slots
	}

	// Small tenants' long jobs may hold so many slots that the bulkhead cannot fill. Up to twice the
	// slots that it leaves them, that is probably a passing peak.
	var left headroom.Floor
	return use.Busy-use.Large-p.Taken <= 2*left.Follow(p.Healthy)
}
