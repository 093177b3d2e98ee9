package leader

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sharing"
)

// confirmWithin is the time after which a lease that was never extended may not have arrived. The
// SDKs extend their leases every three seconds.
const confirmWithin = 4 * time.Second

// reasonToSummon returns why the cell needs a turn with a shared worker, or 0.
func (l *Leader) reasonToSummon(s *session) sharing.Reason {
	unconfirmed := func(le *lease) bool {
		return le.channel == engine.ChannelLease && !le.clock.started && !le.revoked &&
			l.draft.now.Sub(le.clock.from) > confirmWithin
	}

	switch {
	case s.listed == 0:
		return 0
	case l.onTrial(s):
		return sharing.OnTrial
	case len(s.withheld) > 0:
		return sharing.Emptying
	case slices.ContainsFunc(s.held, unconfirmed):
		return sharing.Unconfirmed
	default:
		return 0
	}
}

// noteSummons adds a session to the summoned ones if there is a reason.
func (l *Leader) noteSummons(s *session) {
	if x := &l.shared; l.reasonToSummon(s) != 0 && !slices.Contains(x.summoned, s) {
		x.summoned = append(x.summoned, s)
	}
}

// summons returns the workers with which the cell needs a turn.
func (l *Leader) summons() (all []sharing.Summons) {
	l.shared.summoned = slices.DeleteFunc(l.shared.summoned, func(s *session) bool {
		reason := l.reasonToSummon(s)
		if reason != 0 {
			all = append(all, sharing.Summons{Session: s.id.Name, Reason: reason})
		}
		return reason == 0
	})
	return all
}

// A cell counts as crashing from its blamesMax-th dead worker, until blameLasts passes without another.
// That is more than one job kills before it is quarantined.
const (
	blamesMax  = 4
	blameLasts = 2 * time.Minute
)

// blame counts the shared workers that the cell's jobs have probably killed.
type blame struct {
	workers int
	last    cell.Instant
}

func (b *blame) crashing(now cell.Instant) bool {
	return b.workers >= blamesMax && now.Sub(b.last) < blameLasts
}

// noteLoss blames the cell for a dead worker that ran one of its jobs alone, or that had just
// received its jobs for more than half of the slots.
func (l *Leader) noteLoss(le *lease, kind engine.OutcomeKind) {
	s, b, now := le.session, &l.shared.blame, l.draft.now
	filled := !le.clock.started && 2*int64(len(s.held)) > s.size
	if !s.shared() || s.blamed || kind != engine.OutcomeCrash && !filled {
		return
	}

	if now.Sub(b.last) >= blameLasts {
		b.workers = 0
	}
	b.workers++
	b.last, s.blamed = now, true
}
