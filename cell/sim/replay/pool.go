package replay

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// findWorkers sets each lane's workers, from its main operation: the one with the most late jobs,
// or else the one with the most work.
// A cell has at most 64 sets of operations, but its workers also differ by class. Those beyond the
// 64th count for every lane.
func (d *Digest) findWorkers(batches []Batch) {
	asked := map[*Stream]float64{}
	for _, b := range batches {
		asked[b.Stream] += float64(b.Jobs) * b.Run.Seconds()
	}

	d.workers = d.scene.Workers[:min(len(d.scene.Workers), 64)]
	for _, l := range d.Lanes {
		main := slices.MaxFunc(l.streams, func(a, b *Stream) int {
			return cmp.Or(cmp.Compare(a.Late, b.Late), cmp.Compare(asked[a], asked[b]))
		})
		for i, w := range d.workers {
			if cell.Offers(w.Operations, main.Operation) {
				l.Workers |= 1 << i
			}
		}
	}
}

// Around returns the history of the workers that can run a lane's main operation, and of the lanes
// that compete for them. If those workers are gone, it returns the whole history.
func (o *Observed) Around(l *Lane) *Observed {
	var own, others int64
	for i, w := range o.workers {
		if l.Workers>>i&1 == 1 {
			own += w.Slots
		} else {
			others += w.Slots
		}
	}

	if own == 0 || others == 0 {
		return o
	}

	around := *o
	around.workers = nil
	around.Lanes = slices.DeleteFunc(slices.Clone(o.Lanes), func(other *Lane) bool {
		return other.Workers != 0 && other.Workers&l.Workers == 0
	})

	// The recording counts only all slots together, so assume that the other workers were either
	// all there or not yet there.
	for i, slots := range o.Slots {
		around.Slots[i] -= float32(others)
		if around.Slots[i] < 0.5 {
			around.Slots[i] = min(slots, float32(own))
		}
	}
	return &around
}
