package state

import (
	"iter"
	"slices"
	"strings"

	"github.com/google/btree"
)

// treeDegree trades the depth of a tree against the size of the nodes that each change copies.
const treeDegree = 12

// table holds rows of type T in one or more orders. It is a value: a change copies the nodes on its
// path and shares the rest, so an earlier copy stays as it was and may be read concurrently.
type table[T any] struct {
	*index[T] // the primary one, by id
	others    []*index[T]
	// inPlace is true while nobody keeps a copy, so that changes need to copy nothing.
	inPlace *bool
}

// index orders rows by a unique key. A row whose key is empty is not in it.
type index[T any] struct {
	name order
	key  func(*T) string
	tree *btree.BTreeG[entry]
}

// entry is not generic: the compiler would build the whole B-tree again for each table in each
// package that imports this one, which takes seconds.
type entry struct {
	key string
	row any // a *T
}

func rowIn[T any](e entry) *T {
	row, _ := e.row.(*T) // nil for no entry
	return row
}

func newTable[T any](inPlace *bool, id func(*T) string, others ...*index[T]) table[T] {
	return table[T]{newIndex("id", id), others, inPlace}
}

func newIndex[T any](name order, key func(*T) string) *index[T] {
	less := func(a, b entry) bool { return a.key < b.key }
	return &index[T]{name, key, btree.NewG(treeDegree, less)}
}

// by returns a secondary index. It panics for one that the table does not have.
func (t table[T]) by(name order) *index[T] {
	return t.others[slices.IndexFunc(t.others, func(x *index[T]) bool { return x.name == name })]
}

// put adds the row, or replaces the one with its id.
func (t *table[T]) put(row T) { t.replace(t.key(&row), &row) }

// drop removes the row with that id.
func (t *table[T]) drop(row T) { t.replace(t.key(&row), nil) }

func (t *table[T]) replace(id string, row *T) {
	e, _ := t.tree.Get(entry{key: id})
	old := rowIn[T](e)
	t.index = t.with(old, row, *t.inPlace)
	t.others = slices.Clone(t.others)
	for i, x := range t.others {
		t.others[i] = x.with(old, row, *t.inPlace)
	}
}

// fork makes t a table of its own, which changes in place while *inPlace is true. Many changes
// then copy a node once, and not once each.
func (t *table[T]) fork(inPlace *bool) {
	t.index, t.others, t.inPlace = t.clone(), slices.Clone(t.others), inPlace
	for i, x := range t.others {
		t.others[i] = x.clone()
	}
}

// clone returns an index that can be changed without changing x. Clone writes to its receiver, so
// it is given a copy: others may clone x at the same time, and nobody changes x afterwards.
func (x *index[T]) clone() *index[T] {
	tree := *x.tree
	return &index[T]{x.name, x.key, tree.Clone()}
}

// with returns the index with row in place of old. Either may be nil.
func (x *index[T]) with(old, row *T, inPlace bool) *index[T] {
	if !inPlace {
		x = x.clone()
	}
	var oldKey, key string
	if old != nil {
		oldKey = x.key(old)
	}
	if row != nil {
		key = x.key(row)
	}
	if oldKey != "" && oldKey != key {
		x.tree.Delete(entry{key: oldKey})
	}
	if key != "" {
		x.tree.ReplaceOrInsert(entry{key, row})
	}
	return x
}

func (x *index[T]) len() int { return x.tree.Len() }

func (x *index[T]) has(key string) bool { return x.tree.Has(entry{key: key}) }

func (x *index[T]) get(key string) (row T, ok bool) {
	if e, ok := x.tree.Get(entry{key: key}); ok {
		return *rowIn[T](e), true
	}
	return row, false
}

// scan returns the rows whose key begins with prefix, from prefix+from on.
func (x *index[T]) scan(prefix, from string) iter.Seq[T] {
	return func(yield func(T) bool) {
		x.tree.AscendGreaterOrEqual(entry{key: prefix + from}, func(e entry) bool {
			return strings.HasPrefix(e.key, prefix) && yield(*rowIn[T](e))
		})
	}
}

func (x *index[T]) all() iter.Seq[T] { return x.scan("", "") }

// after returns the rows whose key's first part is above id.
func (x *index[T]) after(id string) iter.Seq[T] { return x.scan("", above(id)) }

// under returns the rows whose key's first part is parent, and whose second is above after.
func (x *index[T]) under(parent, after string) iter.Seq[T] {
	return x.scan(join(parent, ""), above(after))
}

// join makes a key of two parts. No id holds a zero byte, so acme's rows come before acme-2's.
func join[A, B ~string](a A, b B) string { return string(a) + "\x00" + string(b) }

// above returns the least key after all whose first part is id; the least of all for no id.
func above(id string) string {
	if id == "" {
		return ""
	}
	return id + "\x01"
}

func firstOf[T any](rows iter.Seq[T]) (none T, ok bool) {
	for row := range rows {
		return row, true
	}
	return none, false
}
