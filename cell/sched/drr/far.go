package drr

import "slices"

// far holds the flows scheduled beyond the wheel, in a heap ordered by round and then by insertion.
// It is 4-ary with inline keys, so each level of a descent reads 96 adjacent bytes. Storing
// positions in a separate array, so that a move touches no flow, was measured and is no faster.
type far[T any] struct {
	items []farItem[T]
	seq   uint64 // sequence number of the last insertion
	moves int    // entries moved within the array, for Touched
}

type farItem[T any] struct {
	round int64
	seq   uint64
	e     *entry[T]
}

const farFan = 4

func (a farItem[T]) before(b farItem[T]) bool {
	return a.round < b.round || a.round == b.round && a.seq < b.seq
}

func (h *far[T]) push(e *entry[T]) {
	h.seq++
	h.items = append(h.items, farItem[T]{round: e.round, seq: h.seq, e: e})
	h.up(len(h.items) - 1)
}

// reserve grows the capacity to n entries, so that a later push does not allocate.
func (h *far[T]) reserve(n int) {
	if n > cap(h.items) {
		h.items = slices.Grow(h.items, n-len(h.items))
	}
}

func (h *far[T]) remove(i int) {
	last := len(h.items) - 1
	moved := h.items[last]
	h.items[last] = farItem[T]{}
	h.items = h.items[:last]
	if i == last {
		return
	}
	h.items[i] = moved
	if i > 0 && moved.before(h.items[(i-1)/farFan]) {
		h.up(i)
	} else {
		h.down(i)
	}
}

func (h *far[T]) up(i int) {
	it := h.items[i]
	for i > 0 {
		parent := (i - 1) / farFan
		if !it.before(h.items[parent]) {
			break
		}
		h.put(i, h.items[parent])
		i = parent
	}
	h.put(i, it)
}

func (h *far[T]) down(i int) {
	it := h.items[i]
	for {
		child := i*farFan + 1
		if child >= len(h.items) {
			break
		}
		least := child
		for c := child + 1; c < min(child+farFan, len(h.items)); c++ {
			if h.items[c].before(h.items[least]) {
				least = c
			}
		}
		if !h.items[least].before(it) {
			break
		}
		h.put(i, h.items[least])
		i = least
	}
	h.put(i, it)
}

func (h *far[T]) put(i int, it farItem[T]) {
	h.items[i] = it
	it.e.pos = int32(i)
	h.moves++
}
