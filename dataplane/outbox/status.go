package outbox

import (
	"context"
	"sync"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

const (
	// idleShare is the inverse of the share of one database process that polls without a result,
	// and counts of the backlog, may each use.
	idleShare = 100
	// countEvery is the shortest time between two counts of the backlog.
	countEvery = 15 * time.Second
	// readableWithin exceeds the time for which a healthy poll can take or be delayed.
	readableWithin = 2 * statementTimeoutMax
)

// Status is the state of a relay, for metrics and probes.
type Status struct {
	// Readable reports whether the last poll of the table succeeded, and did so recently.
	Readable bool
	// Submitted, Postponed and GivenUp count this relay's attempts by their result. GivenUp counts
	// the rows that became failed or unknown.
	Submitted, Postponed, GivenUp int64
	// Counted reports whether the following fields are set. See [Options.CountBacklog].
	Counted bool
	// Pending, Failed and Unknown count the table's rows by state.
	Pending, Failed, Unknown int64
	// OldestPending is the age of the oldest pending row when the rows were counted.
	OldestPending time.Duration
}

// monitor holds a relay's status.
type monitor struct {
	mu     sync.Mutex
	status Status
	polled time.Time
}

func (m *monitor) update(change func(*Status)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.status)
}

// observePoll records a poll's result, and reports whether the previous poll had failed.
func (m *monitor) observePoll(ok bool) (wasDown bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	wasDown = !m.status.Readable && !m.polled.IsZero()
	m.status.Readable, m.polled = ok, time.Now()
	return wasDown
}

// Status returns the relay's state. It is safe to call while the relay runs.
func (r *Relay) Status() Status {
	r.monitor.mu.Lock()
	defer r.monitor.mu.Unlock()
	s := r.monitor.status
	interval := max(r.Options.PollInterval, r.Options.PollIntervalMax)
	s.Readable = s.Readable && time.Since(r.monitor.polled) < interval+readableWithin
	return s
}

// countBacklog keeps the counts of the status current. A count reads the whole table, so an
// expensive one is repeated less often.
func (r *Relay) countBacklog(ctx context.Context) {
	for r.Options.CountBacklog {
		counts, err := r.Table.countStates(ctx)
		r.monitor.update(func(s *Status) {
			s.Counted = err == nil
			if s.Counted {
				c := counts.rows[0]
				s.Pending, s.Failed, s.Unknown = c.Pending, c.Failed, c.Unknown
				s.OldestPending = c.Oldest
			}
		})
		if client.Pause(ctx, max(countEvery, idleShare*counts.cost)) != nil {
			return
		}
	}
}

// pollPacer spaces out polls that find nothing. While an old snapshot keeps PostgreSQL from
// removing dead index entries, each poll has to read all of them.
type pollPacer struct {
	costs [3]time.Duration // the cheapest counts, so that one slow poll delays nothing
	polls int
}

// next returns the time until the next poll.
func (p *pollPacer) next(cost time.Duration, found bool, o Options) time.Duration {
	p.costs[p.polls%len(p.costs)] = cost
	p.polls++
	if found {
		return o.PollInterval
	}
	cheapest := min(p.costs[0], p.costs[1], p.costs[2])
	return max(o.PollInterval, min(idleShare*cheapest, o.PollIntervalMax))
}
