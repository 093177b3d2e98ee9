// Package slab stores millions of records without making the garbage collector scan them.
//
// A slab is an array of pointer-free records. A [Table] numbers slabs, so that a [Ref] can replace
// a pointer to a record, and an [Index] finds references by name. The state machine and the
// scheduler each define their own record type.
package slab

// RecordsMax is how many records a slab may have.
const RecordsMax = 1 << placeBits

const (
	placeBits = 8
	// slabsMax keeps a Ref positive, so that its complement can share a field with array indexes.
	slabsMax = 1 << (31 - placeBits)
)

// Ref names a record. A slab's records have consecutive references.
type Ref int32

// Table numbers slabs. The zero value is empty.
type Table[T any] struct {
	slabs []*T
	free  []Ref
}

// Len returns how many slabs there are.
func (t *Table[T]) Len() int { return len(t.slabs) - len(t.free) }

// Full reports whether no slab can be added.
func (t *Table[T]) Full() bool { return t.Len() == slabsMax }

// Add returns the reference of a new slab's first record. The table must not be full.
func (t *Table[T]) Add(slab *T) Ref {
	first := Ref(len(t.slabs) << placeBits) //nolint:gosec // below slabsMax
	if n := len(t.free); n > 0 {
		first, t.free = t.free[n-1], t.free[:n-1]
	} else {
		t.slabs = append(t.slabs, nil)
	}
	t.slabs[first>>placeBits] = slab
	return first
}

// Remove forgets the slab of a record. A later slab may get its references.
func (t *Table[T]) Remove(r Ref) {
	t.slabs[r>>placeBits] = nil
	t.free = append(t.free, r&^(RecordsMax-1))
	if t.Len() == 0 {
		*t = Table[T]{}
	}
}

// At returns a record's slab and its index in it.
func (t *Table[T]) At(r Ref) (*T, int) { return t.slabs[r>>placeBits], int(r % RecordsMax) }

// All calls yield for every slab, until it returns false.
func (t *Table[T]) All(yield func(*T) bool) {
	for _, slab := range t.slabs {
		if slab != nil && !yield(slab) {
			return
		}
	}
}
