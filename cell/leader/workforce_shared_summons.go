package leader

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sharing"
)

// confirmWithin is the time after which a lease that was never extended may not have arrived. The
// SDKs extend their leases every three seconds.
const confirmWithin = 4 * time.Second

// reasonToSummon returns why the cell needs a turn with a shared worker, or 0.
func (sw *sharedWorkers) reasonToSummon(s *session) sharing.Reason {
	unconfirmed := func(le *lease) bool {
		return le.channel == engine.ChannelLease && !le.clock.started && !le.revoked() &&
			sw.core.draft.now.Sub(le.clock.from) > confirmWithin
	}

	switch {
	case s.listed == 0:
		return 0
	case s.onTrial(sw.core.draft.now):
		return sharing.OnTrial
	case s.awaitsTrial():
		return sharing.Emptying
	case len(s.withheld) > 0, slices.ContainsFunc(s.leases, unconfirmed):
		return sharing.Unconfirmed
	default:
		return 0
	}
}

// noteSummons adds a session to the summoned ones if there is a reason.
func (sw *sharedWorkers) noteSummons(s *session) {
	if sw.reasonToSummon(s) != 0 && !slices.Contains(sw.summoned, s) {
		sw.summoned = append(sw.summoned, s)
	}
}

// summons returns the workers with which the cell needs a turn.
func (sw *sharedWorkers) summons() (all []sharing.Summons) {
	sw.summoned = slices.DeleteFunc(sw.summoned, func(s *session) bool {
		reason := sw.reasonToSummon(s)
		if reason != 0 {
			all = append(all, sharing.Summons{
				Session: s.id.Name, Reason: reason, Pool: s.pool, Peers: sw.sizes[s.pool],
			})
		}
		return reason == 0
	})
	return all
}
