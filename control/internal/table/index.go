package table

import "iter"

// index implements Index.
type index[T any] struct {
	Order[T]
	root *node[T]
	rows int
}

func newIndex[T any](o Order[T]) *index[T] { return &index[T]{Order: o, root: &node[T]{}} }

// with returns the index with row in place of old. Either may be nil.
func (x *index[T]) with(old, row *T, inPlace *bool) *index[T] {
	var oldKey, newKey Key
	if old != nil {
		oldKey = x.key(old)
	}
	if row != nil {
		newKey = x.key(row)
	}
	if oldKey != (Key{}) && oldKey != newKey {
		x = x.set(oldKey, nil, inPlace)
	}
	if newKey != (Key{}) {
		x = x.set(newKey, row, inPlace)
	}
	return x
}

func (x *index[T]) set(k Key, row *T, inPlace *bool) *index[T] {
	if !*inPlace {
		x = new(*x)
	}
	c := change[T]{key: k, row: row, keyOf: x.key, batch: inPlace}
	x.root = c.onto(x.root)
	x.rows += c.grown
	return x
}

func (x *index[T]) Len() int { return x.rows }

func (x *index[T]) Ref(id string) *T { return x.root.get(Key{ID: id}, x.key) }

func (x *index[T]) Has(id string) bool { return x.Ref(id) != nil }

func (x *index[T]) Get(id string) (row T, ok bool) {
	if found := x.Ref(id); found != nil {
		return *found, true
	}
	return row, false
}

func (x *index[T]) From(k Key) iter.Seq[T] {
	return func(yield func(T) bool) {
		x.root.ascend(k, x.key, func(row *T) bool { return yield(*row) })
	}
}

func (x *index[T]) All() iter.Seq[T] { return x.From(Key{}) }

func (x *index[T]) After(id string) iter.Seq[T] { return x.From(Key{ID: above(id)}) }

func (x *index[T]) Under(group, after string) iter.Seq[T] {
	return func(yield func(T) bool) {
		x.root.ascend(Key{group, above(after)}, x.key, func(row *T) bool {
			return x.key(row).Group == group && yield(*row)
		})
	}
}

// above returns the smallest id after id, or the empty string if id is empty.
func above(id string) string {
	if id == "" {
		return ""
	}
	return id + "\x00"
}
