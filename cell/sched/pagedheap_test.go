package sched

import (
	"math/rand/v2"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/internal/container"
)

// TestHeapAndIndexFollowTheirModels twice grows both to several pages and empties them, comparing
// them with a cell.Heap and a map.
func TestHeapAndIndexFollowTheirModels(t *testing.T) {
	t.Parallel()
	const pageLen = 2048
	rng := rand.New(rand.NewPCG(1, 2))
	var (
		p     container.Heap[*job, laneOrder]
		x     index
		model cell.Heap[*job, laneOrder]
	)
	twins, seq := map[cell.JobID]*job{}, uint64(0)
	for _, size := range []int{5 * pageLen, 0, pageLen + 1, 0} {
		for p.Len() != size {
			switch roll := rng.IntN(4); {
			case p.Len() == 0 || roll > 0 == (p.Len() < size):
				seq++
				j := job{ID: id(seq), Seq: seq, Created: cell.Instant(rng.IntN(1000))}
				twin := j
				p.Push(&j)
				x.add(&j)
				model.Push(&twin)
				twins[j.ID] = &twin
			case rng.IntN(3) == 0:
				j := p.At(rng.IntN(p.Len()))
				j.Created = cell.Instant(rng.IntN(1000))
				twins[j.ID].Created = j.Created
				p.Fix(j)
				model.Fix(twins[j.ID])
			default:
				j := p.At(rng.IntN(p.Len()) * rng.IntN(2))
				p.Remove(j)
				x.remove(j)
				model.Remove(twins[j.ID])
				delete(twins, j.ID)
				if x.get(j.ID) != nil {
					t.Fatalf("%v is found after it was removed", j.ID)
				}
			}
			if p.Len() > 0 {
				if at := rng.IntN(p.Len()); p.At(at) != x.get(model[at].ID) {
					t.Fatalf("%v is at %d, want %v", p.At(at).ID, at, model[at].ID)
				}
			}
		}
		found := 0
		for range x.all() {
			found++
		}
		if err := p.Check("jobs"); err != nil || found != size {
			t.Fatalf("%d of %d are found: %v", found, size, err)
		}
	}
}
