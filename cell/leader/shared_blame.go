package leader

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sharing"
)

// A cell is blamed for a worker that fell silent just after it received many of the cell's jobs, or
// that died while it ran one of them alone. The cell counts as crashing from blameMax, until
// blameLasts passes without more. One job is quarantined before it gets that far.
const (
	blameForMany, blameForOne = 2, 1

	blameMax      = 4
	blameLasts    = 2 * time.Minute
	casualtiesMax = 64
)

// blame lists the shared workers that the cell's jobs have probably killed.
type blame struct {
	casualties []casualty   // the latest casualtiesMax, oldest first
	exposed    cell.Instant // when the cell last got further workers
}

type casualty struct {
	session SessionID
	score   int
	at      cell.Instant
}

func (b *blame) lapsed(now cell.Instant) bool {
	return len(b.casualties) == 0 || now.Sub(b.casualties[len(b.casualties)-1].at) >= blameLasts
}

func (b *blame) crashing(now cell.Instant) bool {
	if b.lapsed(now) {
		return false
	}

	score := 0
	for _, v := range b.casualties {
		score += v.score
	}
	return score >= blameMax
}

func (b *blame) add(now cell.Instant, s *session, score int) {
	if b.lapsed(now) {
		b.casualties = nil
	}
	b.casualties = append(b.casualties, casualty{s.id, score, now})
	b.casualties = b.casualties[max(0, len(b.casualties)-casualtiesMax):]
	s.blamed = true
}

// justLoaded reports whether a worker held many of the cell's jobs, and had just received this one,
// when it was last heard.
func (s *session) justLoaded(le *lease) bool {
	return s.seen.Sub(le.granted) < confirmWithin && 3*int64(len(s.leases)) > s.size
}

// noteLoss decides whether a lost lease puts the blame for its worker's death on this cell.
func (l *Leader) noteLoss(le *lease, kind engine.OutcomeKind) {
	s, x := le.session, &l.shared
	switch {
	case !s.shared() || s.blamed:
		return
	case kind == engine.OutcomeCrash:
		x.blame.add(l.draft.now, s, blameForOne)
	case s.justLoaded(le):
		x.blame.add(l.draft.now, s, blameForMany)
	default:
		return
	}
	x.called = 0 // the lost jobs must not reach other workers first
}

// reviewBlame does not wait for a silent worker's leases to expire, because the cell's other jobs
// would by then have killed its replacement. It takes the blame back if the worker is heard again,
// as after a gateway has hung.
func (l *Leader) reviewBlame() {
	b, now := &l.shared.blame, l.draft.now
	b.casualties = slices.DeleteFunc(b.casualties, func(v casualty) bool {
		s := l.sessions[v.session]
		if s == nil || s.seen <= v.at {
			return false
		}
		s.blamed = false
		return true
	})

	for _, s := range l.shared.sessions {
		silent := !s.blamed && now.Sub(s.seen) > confirmWithin
		if silent && len(s.leases) > 1 && slices.ContainsFunc(s.leases, s.justLoaded) {
			b.add(now, s, blameForMany)
		}
	}
}

// A crashing cell keeps the workers that it has used within exposedAfterTurn. Once per exposeEvery
// it also gets one in exposedShare of each pool's other workers, and at least one.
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
