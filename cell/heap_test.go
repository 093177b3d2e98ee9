package cell_test

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

type heapItem struct {
	value int
	in    bool
	at    int32
}

type byValue struct{}

func (byValue) Before(a, b *heapItem) bool { return a.value < b.value }
func (byValue) Index(x *heapItem) *int32   { return &x.at }

// After any insertions, updates and removals, a heap has the right items, with the smallest first.
func TestHeap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var h cell.Heap[*heapItem, byValue]
		var all [24]heapItem
		for step := range 100 {
			x := &all[rapid.IntRange(0, len(all)-1).Draw(t, "which")]
			x.value, x.in = rapid.IntRange(-9, 9).Draw(t, "value"), step%4 != 0
			h.Place(x, x.in)
			if step%30 == 0 {
				for _, y := range h {
					y.value = -y.value
				}
				h.Rebuild()
			}
			for i := range all {
				y := &all[i]
				if h.Has(y) != y.in || h.InOrder(y) != y.in || y.in && y.value < h.First().value {
					t.Fatalf("%+v is out of place; the first is %+v", y, h.First())
				}
			}
		}
	})
}
