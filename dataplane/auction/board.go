package auction

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sharing"
)

const (
	// Patience is how long a poll waits for a cell. The jobs of a slower cell go with a later poll.
	Patience = 250 * time.Millisecond
	// roamingPatience replaces Patience for a worker whose next poll may go to another gateway, which
	// could not deliver those jobs. It applies to cells whose last turn took no longer.
	roamingPatience = time.Second
	// TickEvery is the time between calls of [Board.Tick].
	TickEvery = 50 * time.Millisecond

	// WorkersMax limits one gateway's workers. The polls of further ones are rejected.
	WorkersMax = 10_000
	// PoolsMax limits their different offers in the same way.
	PoolsMax = 256
	// cellPoolsMax is the number of pools that a cell's scheduler can serve at once.
	cellPoolsMax = 64
)

// Board matches one gateway's shared workers with the cells.
type Board struct {
	sources []*source
	pools   []*pool            // oldest first
	bidding []*pool            // those that may have bids, in the same order
	workers map[string]*worker // by session
	serials uint64             // see serial

	troubled []*source        // the cells that have summoned workers
	hosts    map[string]claim // the workers that are set aside for trials, by session
	doubters doubters

	slowdowns map[string][]slowdown // by session

	undelivered []*Turn // see Undelivered

	// These also cover the pools of other gateways.
	totals map[sharing.PoolID]*total
	needs  []*need

	organizations map[cell.OrganizationID]sharing.Organization // summed over all cells

	required map[string]bool // the labels that any cell requires
	roster   roster
}

// New returns a board without cells or workers.
func New() *Board {
	return &Board{
		workers: map[string]*worker{}, totals: map[sharing.PoolID]*total{}, roster: roster{version: 1},
		organizations: map[cell.OrganizationID]sharing.Organization{}, hosts: map[string]claim{},
		doubters: doubters{all: map[*worker]bool{}}, slowdowns: map[string][]slowdown{},
	}
}

// Workers returns the number of workers that have polled recently.
func (b *Board) Workers() int { return len(b.workers) }

// serial returns a number that is greater than all earlier ones.
func (b *Board) serial() uint64 {
	b.serials++
	return b.serials
}

// touch must be called after every change to a worker's state. Rounds and ticks skip an untouched
// worker until one of its deadlines has passed.
func (b *Board) touch(w *worker) {
	w.pool.index.mark(w)
	w.reviewAt = 0
	b.doubters.mark(w)
}

// touchAll is for the rare changes that concern every worker.
func (b *Board) touchAll() {
	for _, p := range b.pools {
		for _, w := range p.workers {
			b.touch(w)
		}
	}
}

// Tick does the work that depends only on time.
func (b *Board) Tick(now cell.Instant) {
	for _, p := range b.pools {
		p.workers = slices.DeleteFunc(p.workers, func(w *worker) bool {
			return now >= w.reviewAt && b.expire(now, w)
		})
		b.updateIndex(now, p)
		p.index.trim()
	}

	deserted := func(p *pool) bool { return len(p.workers) == 0 }
	b.pools = slices.DeleteFunc(b.pools, deserted)
	b.bidding = slices.DeleteFunc(b.bidding, deserted)
	b.roster.compact(len(b.workers))

	for _, s := range b.sources {
		b.expireStatus(now, s)
	}
	b.forgetLoads(now)
	b.applySlowdowns(now)
}
