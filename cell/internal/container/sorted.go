package container

import "unsafe"

// Sorted is a collection of pointers, sorted by a unique number. The zero value is empty.
type Sorted[T any] struct {
	list runList // holds only values of type *T
}

// Len returns the number of items.
func (s *Sorted[T]) Len() int { return s.list.count }

// Put inserts an item. Its number must be unique.
func (s *Sorted[T]) Put(number uint64, item *T) { s.list.put(number, unsafe.Pointer(item)) }

// Restart makes an item the only one, reusing memory.
func (s *Sorted[T]) Restart(number uint64, item *T) { s.list.restart(number, unsafe.Pointer(item)) }

// Replace changes the item with this number, which must exist.
func (s *Sorted[T]) Replace(number uint64, item *T) { s.list.replace(number, unsafe.Pointer(item)) }

// Take removes the item with this number, which must exist.
func (s *Sorted[T]) Take(number uint64) { s.list.take(number) }

// At returns the item with this number, or nil.
func (s *Sorted[T]) At(number uint64) *T { return (*T)(s.list.at(number)) }

// First returns the item with the lowest number, or nil.
func (s *Sorted[T]) First() *T { return (*T)(s.list.first()) }

// Before returns the last item before number, or nil.
func (s *Sorted[T]) Before(number uint64) *T { return (*T)(s.list.before(number)) }

// After returns the first item after number, or nil.
func (s *Sorted[T]) After(number uint64) *T {
	_, item := s.list.next(number)
	return (*T)(item)
}

// Next is like After but also returns the item's number.
func (s *Sorted[T]) Next(number uint64) (uint64, *T) {
	next, item := s.list.next(number)
	return next, (*T)(item)
}

// Behind returns the number of items after number.
func (s *Sorted[T]) Behind(number uint64) int64 { return s.list.behind(number) }

// All yields every item with its number, in order.
func (s *Sorted[T]) All(yield func(uint64, *T) bool) {
	s.list.all(func(number uint64, item unsafe.Pointer) bool { return yield(number, (*T)(item)) })
}

// Check verifies the order and the counts.
func (s *Sorted[T]) Check() error { return s.list.check() }

// CursorBefore returns a cursor over the items before number.
func (s *Sorted[T]) CursorBefore(number uint64) Cursor[T] {
	return Cursor[T]{s.list.cursorBefore(number)}
}

// Cursor iterates backwards over a [Sorted] that does not change.
type Cursor[T any] struct{ cursor cursor }

// Previous returns the item before the last one that it returned, or nil.
func (c *Cursor[T]) Previous() *T { return (*T)(c.cursor.previous()) }
