package container

import "slices"

// Stack grows and shrinks without moving its items. Appending to a slice of a
// million items would copy it while the cell is blocked, and would never release its memory.
type Stack[T any] struct {
	pages [][]T // all but the first have length stackPageLen
	count int
}

const (
	stackPageLen = 1024
	// stackPageSlack is the length below which the first page does not shrink.
	stackPageSlack = 8
)

// Cap returns the number of items for which memory is allocated.
func (s *Stack[T]) Cap() (n int) {
	for _, page := range s.pages {
		n += len(page)
	}
	return n
}

// Len returns the number of items.
func (s *Stack[T]) Len() int { return s.count }

// At returns a pointer to an item, valid until the next push or pop.
func (s *Stack[T]) At(i int) *T { return &s.pages[uint(i)/stackPageLen][uint(i)%stackPageLen] }

// Push adds an item at the end.
func (s *Stack[T]) Push(item T) {
	switch n := len(s.pages); {
	case n == 0:
		s.pages = [][]T{make([]T, 1)}
	case s.count == n*stackPageLen:
		s.pages = append(s.pages, make([]T, stackPageLen))
	case s.count < stackPageLen && s.count == len(s.pages[0]):
		s.pages[0] = append(s.pages[0], make([]T, s.count)...)
	}
	*s.At(s.count) = item
	s.count++
}

// Pop removes the last item. It keeps spare capacity so that alternating calls do not allocate.
func (s *Stack[T]) Pop() (item T) {
	s.count--
	last := s.At(s.count)
	item, *last = *last, item
	switch n, first := len(s.pages), len(s.pages[0]); {
	case n > 1 && s.count <= (n-1)*stackPageLen-stackPageLen/2:
		s.pages = slices.Delete(s.pages, n-1, n)
	case n == 1 && first > stackPageSlack && s.count <= first/4:
		s.pages = [][]T{slices.Clone(s.pages[0][:first/2])}
	}
	return item
}

// All calls yield for every item with its index, until it returns false.
func (s *Stack[T]) All(yield func(int, T) bool) {
	for i := 0; i < s.count && yield(i, *s.At(i)); {
		i++
	}
}
