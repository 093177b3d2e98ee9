package leader

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// A worker that falls silent takes all that it holds with it. Only a crash of the job's own counts towards quarantine, and it needs
// evidence:
//
//   - The worker's process ended, and its machine lives on: a new process of the same worker name has polled since. When nobody comes
//     back under that name, the machine is gone, or cut off.
//   - The job was the only one that ran there. Of several, nobody knows which one did it.
//   - Most of the cell's leases were not lost at the same time, in several workers.
//
// All other losses are the infrastructure's. A job that is lost again and again waits longer each time, which parts it from those that
// were lost with it, and after lossesMax losses every further one counts as its own: no job takes workers down for ever.
const (
	lossesMax = 10
	// lossesAtOnce is how many losses send a job back at once. Each further one waits, up to twice as long as the last.
	lossesAtOnce = 2
	lossDelayMin = 2 * time.Second
	lossDelayMax = time.Minute
)

// host is what the processes of one machine have in common: the name that they give, and whose workers they are.
type host struct {
	tenant cell.TenantID
	worker string
}

// silence is what is known of a session that was last heard of at a time.
type silence struct {
	judged  bool
	since   cell.Instant
	running map[cell.JobID]struct{}
	crashed bool // its process ended by itself, as far as the leader can tell
}

// began notes that a new process polled for the first time. One that does not number its polls, or that another leader knew, may have been
// there for long: it is evidence of nothing.
func (l *Leader) began(s *session, p *Poll) {
	if p.Sequence == 1 {
		s.host, s.began = host{tenant: s.id.Tenant, worker: p.Worker}, l.draft.now
		l.hosts[s.host] = s.began
	}
}

// forgetHost forgets that the session's process was the last to begin on its host.
func (l *Leader) forgetHost(s *session) {
	if s.began != 0 && l.hosts[s.host] == s.began {
		delete(l.hosts, s.host)
	}
}

// lossOf says whose fault it is that a lease expired.
func (l *Leader) lossOf(le *lease) engine.OutcomeKind {
	if d := &l.draft; !d.judged {
		d.judged = true
		if l.lostTogether() {
			l.massLoss = d.now
		}
	}
	s := le.session
	if !s.silence.judged || s.silence.since != s.seen {
		s.silence = l.judge(s) // once, while the session still has all that it was lost with
	}
	_, ran := s.silence.running[le.job]
	switch {
	case !ran:
		return engine.OutcomeLoss
	case l.state.Job(le.job).Lost >= lossesMax:
		return engine.OutcomeCrash
	case s.silence.crashed && len(s.silence.running) == 1 && s.seen > l.massLoss:
		return engine.OutcomeCrash
	default:
		return engine.OutcomeLoss
	}
}

// judge says what a silent session was doing when it was last heard of. It runs its oldest leases, as many as it has slots; the others
// waited there. Which of those that a leader found in the state is the older one is not known: both count as running.
func (l *Leader) judge(s *session) silence {
	out := silence{judged: true, since: s.seen, running: map[cell.JobID]struct{}{}}
	out.crashed = l.hosts[host{tenant: s.id.Tenant, worker: s.worker}] > s.seen
	held := slices.DeleteFunc(slices.Clone(s.held), func(le *lease) bool { return le.undelivered })
	slices.SortFunc(held, byAge)
	slots := int(max(1, s.slots))
	for i, le := range held {
		if i >= slots && byAge(held[slots-1], le) != 0 {
			break
		}
		out.running[le.job] = struct{}{}
	}
	return out
}

func byAge(a, b *lease) int {
	return cmp.Or(cmp.Compare(a.granted, b.granted), cmp.Compare(a.number, b.number))
}

// lostTogether reports whether more than half of all leases, of more than one worker, are over or nearly so in sessions that are silent. A
// worker extends what it holds well before half of the time is left. Every entry with a loss asks,
// so of many leases it looks at leasesSeen, at even distances.
func (l *Leader) lostTogether() bool {
	now := l.draft.now
	lost, all := 0, 0
	var first *session
	several := false
	stride := (1 + (l.leases.len()-1)/leasesSeen) | 1 // odd, for left and right in the heap alike
	for at := 0; at < l.leases.len(); at += stride {
		le := l.leases.heap[at]
		if le.revoked || le.undelivered || le.frozen {
			continue
		}
		all++
		if half := le.duration / 2; le.expires.Sub(now) <= half && now.Sub(le.session.seen) >= half {
			lost++
			several = several || first != nil && first != le.session
			first = le.session
		}
	}
	return several && 2*lost > all
}

// lossDelay returns how long a job waits that is lost once more.
func (l *Leader) lossDelay(j *engine.Job) time.Duration {
	if j.Lost < lossesAtOnce {
		return 0
	}
	ceiling := lossDelayMax
	if n := j.Lost - lossesAtOnce; n < 5 {
		ceiling = min(ceiling, lossDelayMin<<n)
	}
	return l.draft.jitter(ceiling)
}
