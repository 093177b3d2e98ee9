package sched

import (
	"fmt"
	"iter"

	"github.com/fairlead/fairlead/cell"
)

// pagedHeap is like cell.Heap, for collections that may reach millions of elements. It grows and
// shrinks by pages, because reallocating a slice would stall the whole cell.
type pagedHeap[T any, O cell.HeapOrder[T]] struct {
	near []T       // the first page
	far  *pages[T] // the others; nil for none
}

const pageLen = 2048

type pages[T any] struct {
	list []*[pageLen]T
	used int
}

func (p *pagedHeap[T, O]) len() int {
	if p.far == nil {
		return len(p.near)
	}
	return len(p.near) + p.far.used
}

func (p *pagedHeap[T, O]) slot(i int) *T {
	if i < pageLen {
		return &p.near[i]
	}
	return &p.far.list[uint(i)/pageLen-1][uint(i)%pageLen]
}

// at returns the element at heap index i.
func (p *pagedHeap[T, O]) at(i int) T { return *p.slot(i) }

// first returns the least element, and the zero value when there is none.
func (p *pagedHeap[T, O]) first() (x T) {
	if len(p.near) > 0 {
		x = p.near[0]
	}
	return x
}

// some returns the first n elements in heap layout, but at most one page.
func (p *pagedHeap[T, O]) some(n int) []T { return p.near[:min(len(p.near), n)] }

// all yields the elements with their indexes.
func (p *pagedHeap[T, O]) all() iter.Seq2[int, T] {
	return func(yield func(int, T) bool) {
		for i := range p.len() {
			if !yield(i, p.at(i)) {
				return
			}
		}
	}
}

// push adds x, which must not be in the heap.
func (p *pagedHeap[T, O]) push(x T) {
	if len(p.near) < pageLen {
		p.near = append(p.near, x)
	} else {
		if p.far == nil {
			p.far = &pages[T]{}
		}
		p.far.used++
		if p.far.used > pageLen*len(p.far.list) {
			p.far.list = append(p.far.list, new([pageLen]T))
		}
	}
	p.put(p.up(p.len()-1, 0, x), x)
}

// fix restores the heap order after x has changed.
func (p *pagedHeap[T, O]) fix(x T) {
	var o O
	p.sift(int(*o.Index(x)), x)
}

// remove deletes x without comparing it, so its sort key may already be invalid.
func (p *pagedHeap[T, O]) remove(x T) {
	var o O
	var none T
	end := p.len() - 1
	last := p.at(end)
	*p.slot(end) = none
	if end < pageLen {
		p.near, p.far = p.near[:end], nil
	} else {
		p.far.used--
		if len(p.far.list) > p.far.used/pageLen+2 {
			takeLast(&p.far.list)
		}
	}
	if i := int(*o.Index(x)); i < end {
		p.sift(i, last)
	}
}

// sift places x, starting from the hole at i. Most elements that sink reach the bottom, so the hole
// moves there first and x rises from it. That halves the comparisons.
func (p *pagedHeap[T, O]) sift(i int, x T) {
	var o O
	if to := p.up(i, 0, x); to != i {
		p.put(to, x)
		return
	}
	top := i
	for n, child := p.len(), 2*i+1; child < n; child = 2*i + 1 {
		least := p.at(child)
		if child+1 < n {
			if right := p.at(child + 1); o.Before(right, least) {
				child, least = child+1, right
			}
		}
		p.put(i, least)
		i = child
	}
	p.put(p.up(i, top, x), x)
}

// up moves the hole at i upward, at most to top, while x precedes its parent. It returns the hole's
// index.
func (p *pagedHeap[T, O]) up(i, top int, x T) int {
	var o O
	for i > top {
		parent := p.at((i - 1) / 2)
		if !o.Before(x, parent) {
			break
		}
		p.put(i, parent)
		i = (i - 1) / 2
	}
	return i
}

func (p *pagedHeap[T, O]) put(i int, x T) {
	var o O
	*p.slot(i), *o.Index(x) = x, int32(i)
}

// spare returns an empty heap that reuses the storage of the empty heap p, if that is small.
func (p *pagedHeap[T, O]) spare() pagedHeap[T, O] {
	if cap(p.near) > spareCapMax {
		return pagedHeap[T, O]{}
	}
	return pagedHeap[T, O]{near: p.near[:0]}
}

// check verifies the heap order and each element's stored index.
func (p *pagedHeap[T, O]) check(name string) error {
	var o O
	for i, x := range p.all() {
		if int(*o.Index(x)) != i {
			return fmt.Errorf("%s: the element at %d believes to be at %d", name, i, *o.Index(x))
		}
		if i > 0 && o.Before(x, p.at((i-1)/2)) {
			return fmt.Errorf("%s: the element at %d is before its parent", name, i)
		}
	}
	return nil
}
