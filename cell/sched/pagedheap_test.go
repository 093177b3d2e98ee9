package sched

import (
	"math/rand/v2"
	"testing"

	"github.com/fairlead/fairlead/cell"
)

// TestPileAndIndexFollowTheirModels grows both over several pages and shrinks them to nothing,
// twice, beside a cell.Heap and a map.
func TestPileAndIndexFollowTheirModels(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	var (
		p     pagedHeap[*job, laneOrder]
		x     index
		model cell.Heap[*job, laneOrder]
	)
	twins, seq := map[cell.JobID]*job{}, uint64(0)
	for _, size := range []int{5 * pageLen, 0, pageLen + 1, 0} {
		for p.len() != size {
			switch roll := rng.IntN(4); {
			case p.len() == 0 || roll > 0 == (p.len() < size):
				seq++
				j := job{ID: id(seq), Seq: seq, Created: cell.Instant(rng.IntN(1000))}
				twin := j
				p.push(&j)
				x.add(&j)
				model.Push(&twin)
				twins[j.ID] = &twin
			case rng.IntN(3) == 0:
				j := p.at(rng.IntN(p.len()))
				j.Created = cell.Instant(rng.IntN(1000))
				twins[j.ID].Created = j.Created
				p.fix(j)
				model.Fix(twins[j.ID])
			default:
				j := p.at(rng.IntN(p.len()) * rng.IntN(2))
				p.remove(j)
				x.remove(j)
				model.Remove(twins[j.ID])
				delete(twins, j.ID)
				if x.get(j.ID) != nil {
					t.Fatalf("%v is found after it was removed", j.ID)
				}
			}
			if p.len() > 0 {
				if at := rng.IntN(p.len()); p.at(at) != x.get(model[at].ID) {
					t.Fatalf("%v is at %d, not %v", p.at(at).ID, at, model[at].ID)
				}
			}
		}
		found := 0
		for range x.all() {
			found++
		}
		if err := p.check("jobs"); err != nil || found != size {
			t.Fatalf("%d of %d are found: %v", found, size, err)
		}
	}
}
