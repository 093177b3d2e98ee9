package container

// SlabRecordsMax is how many records a slab may have.
const SlabRecordsMax = 1 << placeBits

const (
	placeBits = 8
	// slabsMax keeps a Ref positive, so that its complement can share a field with array indexes.
	slabsMax = 1 << (31 - placeBits)
)

// Ref names a record. A slab's records have consecutive references.
type Ref int32

// SlabTable numbers slabs. The zero value is empty.
type SlabTable[T any] struct {
	slabs []*T
	free  []Ref
}

// Len returns how many slabs there are.
func (t *SlabTable[T]) Len() int { return len(t.slabs) - len(t.free) }

// Full reports whether no slab can be added.
func (t *SlabTable[T]) Full() bool { return t.Len() == slabsMax }

// Add returns the reference of a new slab's first record. The table must not be full.
func (t *SlabTable[T]) Add(slab *T) Ref {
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
func (t *SlabTable[T]) Remove(r Ref) {
	t.slabs[r>>placeBits] = nil
	t.free = append(t.free, r&^(SlabRecordsMax-1))
	if t.Len() == 0 {
		*t = SlabTable[T]{}
	}
}

// At returns a record's slab and its index in it.
func (t *SlabTable[T]) At(r Ref) (*T, int) { return t.slabs[r>>placeBits], int(r % SlabRecordsMax) }

// All calls yield for every slab, until it returns false.
func (t *SlabTable[T]) All(yield func(*T) bool) {
	for _, slab := range t.slabs {
		if slab != nil && !yield(slab) {
			return
		}
	}
}
