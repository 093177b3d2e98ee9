package container

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// TestIndexIsAMap fills and empties an index in which many references share a tag.
func TestIndexIsAMap(t *testing.T) {
	d := rand.New(rand.NewPCG(1, 2))
	var x Index[int32]
	var want []slot[int32]
	var refs int32
	has := func(s slot[int32]) bool {
		_, found := x.Find(s.tag, func(ref int32) bool { return ref == s.ref })
		return found
	}
	for _, target := range []int{30_000, 3, 10_000, 0} {
		for len(want) != target {
			refs++
			if len(want) == 0 || len(want) < target == (d.IntN(4) != 0) {
				s := slot[int32]{max(1, d.Uint32()), refs}
				if len(want) > 0 && d.IntN(8) == 0 {
					s.tag = want[d.IntN(len(want))].tag
				}
				x.Add(s.tag, -s.ref)
				x.Change(s.tag, -s.ref, s.ref)
				want = append(want, s)
				continue
			}
			i := d.IntN(len(want))
			s := want[i]
			want[i], want = want[len(want)-1], want[:len(want)-1]
			x.Remove(s.tag, s.ref)
			if has(s) {
				t.Fatalf("%v is found after its removal", s)
			}
		}
		if i := slices.IndexFunc(want, func(s slot[int32]) bool { return !has(s) }); i >= 0 {
			t.Fatalf("%v is lost among %d", want[i], len(want))
		}
		if n := len(slices.Collect(x.All)); n != len(want) || x.Len() != n {
			t.Fatalf("%d are walked and %d counted, of %d", n, x.Len(), len(want))
		}
		slots := 0
		for _, p := range slices.Compact(slices.Clone(x.pages)) {
			slots += len(p.slots)
		}
		if slots > 4*len(want)+2*pageSlotsMin {
			t.Errorf("%d slots are kept for %d references", slots, len(want))
		}
	}
}

func TestTableIsAMap(t *testing.T) {
	d := rand.New(rand.NewPCG(3, 4))
	var table SlabTable[Ref]
	var want []*Ref // each slab holds its own first reference
	for _, target := range []int{500, 3, 200, 0} {
		for len(want) != target {
			if len(want) == 0 || len(want) < target == (d.IntN(4) != 0) {
				slab := new(Ref)
				*slab, want = table.Add(slab), append(want, slab)
				continue
			}
			i := d.IntN(len(want))
			table.Remove(*want[i] + Ref(d.Int32N(SlabRecordsMax)))
			want = slices.Delete(want, i, i+1)
		}
		for _, first := range want {
			slab, at := table.At(*first + SlabRecordsMax - 1)
			if slab != first || at != SlabRecordsMax-1 {
				t.Fatalf("the last record of slab %d is found at %d of %v", *first, at, slab)
			}
		}
		if n := len(slices.Collect(table.All)); n != len(want) || table.Len() != n {
			t.Fatalf("%d slabs are walked and %d counted, of %d", n, table.Len(), len(want))
		}
	}
	if table.slabs != nil {
		t.Error("an empty table keeps its memory")
	}
}
