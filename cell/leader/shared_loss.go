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
	case slices.ContainsFunc(s.leases, unconfirmed):
		return sharing.Unconfirmed
	case s.exposed:
		return sharing.Exposed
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

// A cell is blamed for a dead worker that had just received many of its jobs, or that ran one of them
// alone. It counts as crashing from blameMax, until blameLasts passes without more. One job is
// quarantined before it gets that far.
const (
	blameForMany, blameForOne = 2, 1

	blameMax   = 4
	blameLasts = 2 * time.Minute
)

// blame scores the shared workers that the cell's jobs have probably killed.
type blame struct {
	score   int
	last    cell.Instant
	exposed cell.Instant // when the cell last got further workers
}

func (b *blame) crashing(now cell.Instant) bool {
	return b.score >= blameMax && now.Sub(b.last) < blameLasts
}

// noteLoss decides whether a lost lease puts the blame for its worker's death on this cell.
func (l *Leader) noteLoss(le *lease, kind engine.OutcomeKind) {
	s, b, now := le.session, &l.shared.blame, l.draft.now
	var score int
	switch {
	case !s.shared() || s.blamed:
		return
	case kind == engine.OutcomeCrash:
		score = blameForOne
	case s.seen.Sub(le.granted) < confirmWithin && 3*int64(len(s.leases)) > s.size:
		score = blameForMany
	default:
		return
	}

	if now.Sub(b.last) >= blameLasts {
		b.score = 0
	}
	b.score += score
	b.last, s.blamed = now, true
	l.shared.called = 0 // the lost jobs must not reach other workers first
}

// A crashing cell keeps the workers that it has used within exposedAfterTurn. Once per exposeEvery it
// also gets one in exposedShare of each pool's other workers, and at least one.
const (
	exposedAfterTurn = 10 * time.Second
	exposeEvery      = time.Minute
	exposedShare     = 8
)

// expose decides which workers the cell may use while it is crashing.
func (l *Leader) expose() {
	x, now := &l.shared, l.draft.now
	crashing := x.blame.crashing(now)
	others := map[sharing.PoolID][]*session{}
	for _, s := range x.sessions {
		inUse := len(s.leases) > 0 || now.Sub(s.turnAt) < exposedAfterTurn
		s.exposed = crashing && (s.exposed || inUse)
		if crashing && !s.exposed && s.listed > 0 {
			others[s.pool] = append(others[s.pool], s)
		}
	}
	if len(others) == 0 || now.Sub(x.blame.exposed) < exposeEvery {
		return
	}

	x.blame.exposed = now
	for _, sessions := range others { // order-free: the pools are independent
		// The newest workers are the least likely to run other cells' jobs.
		for _, s := range sessions[len(sessions)-max(1, len(sessions)/exposedShare):] {
			s.exposed = true
		}
	}
}
