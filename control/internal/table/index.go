package table

import (
	"iter"
	"slices"
)

// index holds the rows in one order. A table's primary index, by ID, also implements version.
type index[T any] struct {
	Order[T]
	root *node[T]
	rows int

	// Only a primary index has these.
	others  []index[T]
	inPlace *bool
	version *version[T]
}

func newIndex[T any](o Order[T]) index[T] { return index[T]{Order: o, root: &node[T]{}} }

func (x *index[T]) newVersion() *version[T] {
	x.version = &version[T]{
		x.Len, x.Has, x.Get, x.Ref, x.All, x.From, x.After,
		x.LenBy, x.GetBy, x.AllBy, x.FromBy, x.Under, x.First,
		x.replace, x.fork,
	}
	return x.version
}

func (x *index[T]) LenBy(name string) int                 { return x.secondary(name).Len() }
func (x *index[T]) GetBy(name, id string) (T, bool)       { return x.secondary(name).Get(id) }
func (x *index[T]) AllBy(name string) iter.Seq[T]         { return x.secondary(name).All() }
func (x *index[T]) FromBy(name string, k Key) iter.Seq[T] { return x.secondary(name).From(k) }

func (x *index[T]) First(name, group string) (first T, ok bool) {
	by := x.secondary(name)
	by.root.ascend(Key{Group: group}, by.key, func(row *T) bool {
		if by.key(row).Group == group {
			first, ok = *row, true
		}
		return false
	})
	return first, ok
}

func (x *index[T]) secondary(name string) *index[T] {
	for i := range x.others {
		if x.others[i].name == name {
			return &x.others[i]
		}
	}
	panic("table: no index " + name)
}

func (x *index[T]) replace(like, row *T) *version[T] {
	if !*x.inPlace {
		x = x.clone(x.inPlace)
	}
	old := x.root.get(x.key(like), x.key)
	x.update(old, row, x.inPlace)
	for i := range x.others {
		x.others[i].update(old, row, x.inPlace)
	}
	return x.version
}

func (x *index[T]) fork(inPlace *bool) *version[T] { return x.clone(inPlace).version }

func (x *index[T]) clone(inPlace *bool) *index[T] {
	forked := *x
	forked.others, forked.inPlace = slices.Clone(x.others), inPlace
	forked.newVersion()
	return &forked
}

// update puts row in the place of old. Either may be nil.
func (x *index[T]) update(old, row *T, inPlace *bool) {
	var oldKey, newKey Key
	if old != nil {
		oldKey = x.key(old)
	}
	if row != nil {
		newKey = x.key(row)
	}
	if oldKey != (Key{}) && oldKey != newKey {
		x.set(oldKey, nil, inPlace)
	}
	if newKey != (Key{}) {
		x.set(newKey, row, inPlace)
	}
}

func (x *index[T]) set(k Key, row *T, inPlace *bool) {
	c := change[T]{key: k, row: row, keyOf: x.key, batch: inPlace}
	x.root = c.onto(x.root)
	x.rows += c.grown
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

func (x *index[T]) Under(name, group, after string) iter.Seq[T] {
	by := x.secondary(name)
	return func(yield func(T) bool) {
		by.root.ascend(Key{group, above(after)}, by.key, func(row *T) bool {
			return by.key(row).Group == group && yield(*row)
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
