package container

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// TestSorted compares a Sorted with a slice while it grows and shrinks at its ends and in between.
func TestSorted(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(3, 4))
	var o Sorted[uint64]
	var model []uint64
	last := uint64(10_000)
	put := func(number uint64) {
		at, taken := slices.BinarySearch(model, number)
		if !taken {
			model = slices.Insert(model, at, number)
			o.Put(number, &number)
		}
	}
	take := func(at int) {
		o.Take(model[at])
		model = slices.Delete(model, at, at+1)
	}
	for round := range 400 {
		for range 50 {
			switch n := len(model); {
			case round/40%2 == 0:
				last += 1 + rng.Uint64N(3)
				put(last)
			case n > 0 && round%3 == 0:
				take(0)
			case n > 0 && round%3 == 1:
				take(rng.IntN(n))
			default:
				put(rng.Uint64N(last))
			}
		}
		if round == 300 {
			for at := range slices.Backward(model) {
				if at%300 != 0 {
					take(at)
				}
			}
		}
		if err := o.Check(); err != nil || o.Len() != len(model) {
			t.Fatalf("round %d: %d items, want %d: %v", round, o.Len(), len(model), err)
		}
		for range 20 {
			compareSorted(t, &o, model, rng.Uint64N(last+2))
		}
	}
	for len(model) > 0 {
		take(rng.IntN(len(model)))
	}
	if o.First() != nil || len(o.runs) > 0 {
		t.Error("the container is not empty")
	}
}

// compareSorted checks every lookup around a number.
func compareSorted(t *testing.T, o *Sorted[uint64], model []uint64, number uint64) {
	t.Helper()
	value := func(p *uint64) uint64 {
		if p == nil {
			return 0
		}
		return *p
	}
	from, there := slices.BinarySearch(model, number)
	behind := from
	if there {
		behind++
	}
	var before, at, after, first uint64
	if from > 0 {
		before = model[from-1]
	}
	if there {
		at = number
	}
	if behind < len(model) {
		after = model[behind]
	}
	if len(model) > 0 {
		first = model[0]
	}
	got := [...]uint64{
		value(o.Before(number)), value(o.At(number)), value(o.After(number)), value(o.First()),
		uint64(o.Behind(number)), //nolint:gosec // a count
	}
	if want := [...]uint64{before, at, after, first, uint64(len(model) - behind)}; got != want {
		t.Fatalf("around %d before, at, after, first and count behind are %d, want %d",
			number, got, want)
	}
}
