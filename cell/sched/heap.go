package sched

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
)

// checkHeap returns an error unless the elements are in order and know their places.
func checkHeap[T comparable, O cell.HeapOrder[T]](h cell.Heap[T, O], name string) error {
	var o O
	for i, x := range h {
		if int(*o.Index(x)) != i {
			return fmt.Errorf("%s: the element at %d believes to be at %d", name, i, *o.Index(x))
		}
		if !h.InOrder(x) {
			return fmt.Errorf("%s: the element at %d is before its parent", name, i)
		}
	}
	return nil
}

// Bounds of what is kept to be used again, so that a cell in a steady state allocates nothing and one after a flood forgets it.
const (
	sparesMax    = 1024 // records of each kind
	spareRoomMax = 8    // elements that an empty heap or list has room for
)

// spares is records of a kind to be used again.
type spares[T any] struct{ list []*T }

// get returns a record as it was put back, or a new one.
func (p *spares[T]) get() *T {
	n := len(p.list) - 1
	if n < 0 {
		return new(T)
	}
	x := p.list[n]
	p.list[n] = nil
	p.list = p.list[:n]
	return x
}

// put takes a record back, which must hold on to nothing.
func (p *spares[T]) put(x *T) {
	if len(p.list) < sparesMax {
		p.list = append(p.list, x)
	}
}
