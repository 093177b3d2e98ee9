package auction

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sharing"
)

// Offer describes the jobs that a worker runs.
type Offer struct {
	Operations []cell.Operation // sorted
	Classes    [2]bool          // by cell.Class.Index
	Labels     []string         // sorted, each as key=value
	Group      cell.WorkerGroup // 0 unless a cell uses shuffle sharding
}

// ID returns the pool of the workers with this offer.
func (o *Offer) ID() sharing.PoolID {
	hash := fnv.New64a()
	_, _ = hash.Write(fmt.Appendf(nil, "%q %v %q", o.Operations, o.Classes, o.Labels)) // cannot fail
	if o.Group != 0 {                                                                  // the other pools have the same IDs as in 0.9.0
		_, _ = hash.Write([]byte{byte(o.Group)})
	}
	return sharing.PoolID(max(1, hash.Sum64()))
}

func (o *Offer) equal(other *Offer) bool {
	return o.Classes == other.Classes && o.Group == other.Group &&
		slices.Equal(o.Operations, other.Operations) && slices.Equal(o.Labels, other.Labels)
}

// pool holds the workers that have the same offer.
type pool struct {
	Offer
	id      sharing.PoolID
	created uint64    // see [Board.serial]
	workers []*worker // in the order in which they joined
	listed  int64     // their slots in the roster
	index   index
}

func comparePools(a, b *pool) int { return cmp.Compare(a.created, b.created) }

// compareWorkers orders workers by their pools, and then as in [pool.workers].
func compareWorkers(a, b *worker) int {
	return cmp.Or(comparePools(a.pool, b.pool), cmp.Compare(a.joined, b.joined))
}

// serves reports whether the pool's workers have all labels of a cell, and a group if it needs one.
func (p *pool) serves(s *source) bool {
	for _, label := range s.Labels {
		if !slices.Contains(p.Labels, label) {
			return false
		}
	}
	return s.Groups == 0 || p.Group != 0
}

// groupIn returns the group of the pool's workers in a cell, which may have fewer than others.
func (p *pool) groupIn(s *source) cell.WorkerGroup {
	if s.Groups == 0 || p.Group == 0 {
		return 0
	}
	return cell.WorkerGroup((int(p.Group)-1)%s.Groups + 1) //nolint:gosec // at most 64
}

// join moves a worker to the pool of an offer. Labels that no cell requires make no difference.
func (b *Board) join(w *worker, offer Offer) error {
	offer.Labels = slices.DeleteFunc(slices.Clone(offer.Labels), func(label string) bool {
		return !b.required[label]
	})
	if w.pool != nil && w.pool.equal(&offer) {
		return nil
	}

	at := slices.IndexFunc(b.pools, func(p *pool) bool { return p.equal(&offer) })
	if at < 0 && len(b.pools) >= PoolsMax {
		return full("fleet_pools_max", PoolsMax,
			"give more workers the same operations, classes and labels")
	}
	if at < 0 {
		at = len(b.pools)
		b.pools = append(b.pools, &pool{Offer: offer, id: offer.ID(), created: b.serial()})
		b.addBidding(b.pools[at])
		b.roster.urgent = true
	}

	if old := w.pool; old != nil {
		position, _ := slices.BinarySearchFunc(old.workers, w, compareWorkers)
		old.workers = slices.Delete(old.workers, position, position+1)
		old.index.remove(w)
		b.delist(w)
	}

	w.pool = b.pools[at]
	w.joined = b.serial()
	w.pool.workers = append(w.pool.workers, w)
	b.touch(w)
	return nil
}

// checkAccepted returns a *[cell.LimitError] if a cell has no space for a pool, and no other cell
// uses it. Its workers would otherwise wait without knowing why.
func (b *Board) checkAccepted(p *pool) error {
	if b.totals[p.id] != nil {
		return nil
	}
	for _, s := range b.sources {
		if slices.Contains(s.status.Rejected, p.id) {
			return full("offer_sets_max", cellPoolsMax,
				"give more workers the same operations, classes and labels")
		}
	}
	return nil
}

func full(limit string, bound int64, remedy string) error {
	return &cell.LimitError{
		Limit: limit, Scope: cell.ScopeCell, Value: bound + 1, Bound: bound,
		RetryAfter: fullSilence, Remedy: remedy,
	}
}

func without[T comparable](list []T, unwanted T) []T {
	return slices.DeleteFunc(list, func(x T) bool { return x == unwanted })
}
