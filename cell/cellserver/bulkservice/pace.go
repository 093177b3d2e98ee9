package bulkservice

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// paceSlack is how early a step may run, so that one late step does not cost the next its turn.
	paceSlack = 100 * time.Millisecond
	// paceKept is how long an unused pace is remembered.
	paceKept = time.Hour
	// rateStepsPerSecond is the number of steps in which an operation uses its own rate.
	rateStepsPerSecond = 10
)

// pace holds all parts of a cross-tenant operation in this cell to the cell's share of the rate.
//
// The parts queue for their turns by their stored due times. A step that comes early, as all but
// one do after an outage, only queues again. A new leader therefore needs no stored pace.
type pace struct {
	perJob time.Duration
	paid   cell.Instant // when the rate has covered the jobs that were changed
	tail   cell.Instant // when the last turn in the queue ends
}

// stepSize returns the most jobs that a step may change.
func (p *pace) stepSize() int64 { return max(int64(time.Second/rateStepsPerSecond/p.perJob), 1) }

func (p *pace) early(now cell.Instant) bool { return p.paid.Sub(now) > paceSlack }

func (p *pace) spend(now cell.Instant, jobs int) {
	p.paid = max(p.paid, now).Add(time.Duration(jobs) * p.perJob)
}

// queue returns the time of a part's next turn, in which it changes up to size jobs.
func (p *pace) queue(b *storedBulk, size int64) cell.Instant {
	m := b.GetBulk()
	left := max(m.GetMatched()-m.GetChanged()-m.GetPassed()-m.GetRefused(), 0)

	turn := max(p.tail, p.paid)
	p.tail = turn.Add(time.Duration(min(left, size)) * p.perJob)
	return turn
}

// paces holds the pace of each cross-tenant operation. Only runBulks uses a pace's fields.
type paces struct {
	mu   sync.Mutex
	byID map[paceKey]*pace
}

// paceKey includes the rate, because an id can be used again once its operation is forgotten.
type paceKey struct {
	id   string
	rate int64
}

// of returns the pace of a part's operation, or nil if the part needs no common pace. share is the
// cell's share of the rate, or 0 if that is not known. It matters only to a new pace.
func (ps *paces) of(b *storedBulk, share int64, now cell.Instant) *pace {
	key := paceKey{b.GetBulk().GetId(), b.GetBulk().GetSpec().GetRate()}
	if !b.GetBulk().GetAllTenants() || key.rate == 0 {
		return nil
	}

	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.byID[key] == nil {
		whole := max(time.Second/time.Duration(key.rate), 1)
		perJob := whole * wire.WholeRate / time.Duration(cmp.Or(share, wire.WholeRate))

		// Each cell first waits for its share, or all of them would change a job at the start.
		ps.byID[key] = &pace{perJob: perJob, paid: now.Add(perJob - whole)}
	}
	return ps.byID[key]
}

// prune forgets the paces of operations that have long been idle.
func (ps *paces) prune(now cell.Instant) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	maps.DeleteFunc(ps.byID, func(_ paceKey, p *pace) bool {
		return now.Sub(max(p.paid, p.tail)) > paceKept
	})
}
