package engine

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
)

// growAndShrink calls step for each change of a number of things that rises and falls, twice. The
// second rise begins with a few left over from the first.
func growAndShrink(d *rand.Rand, most int, step func(rise bool), turn func()) {
	n := 0
	for _, target := range []int{most, 3, most / 3, 0} {
		for n != target {
			rise := n == 0 || n < target == (d.IntN(4) != 0)
			step(rise)
			if rise {
				n++
			} else {
				n--
			}
		}
		turn()
	}
}

// takeAny removes an element from an unordered list.
func takeAny[T any](d *rand.Rand, list *[]T) T {
	all := *list
	i := d.IntN(len(all))
	all[i], all[len(all)-1] = all[len(all)-1], all[i]
	return takeLast(list)
}

// TestKeyRunsMatchAListModel inserts and removes keys at both ends and in the middle, and compares
// the result with a sorted list.
func TestKeyRunsMatchAListModel(t *testing.T) {
	for seed := range uint64(6) {
		d := rand.New(rand.NewPCG(seed, 3))
		var q keyRuns
		var want []uint64
		var last uint64
		growAndShrink(d, 3000, func(rise bool) {
			if !rise {
				i := []int{0, d.IntN(len(want)), len(want) - 1}[d.IntN(1+int(seed%3))]
				q.take(want[i])
				want = slices.Delete(want, i, i+1)
				return
			}
			last += 3
			seq := last
			if early := 1 + d.Uint64N(last); seed >= 3 && !slices.Contains(want, early) {
				seq = early
			}
			q.put(&keyRecord{seq: seq})
			at, _ := slices.BinarySearch(want, seq)
			want = slices.Insert(want, at, seq)
		}, func() {
			var got []uint64
			for r := q.from(0); r != nil; r = q.from(r.seq + 1) {
				got = append(got, r.seq)
				if q.behind(r.seq) != int64(len(want)-len(got)) {
					t.Fatalf("seed %d: %d are behind the %dth of %d",
						seed, q.behind(r.seq), len(got), len(want))
				}
			}
			if !slices.Equal(got, want) || q.count != len(want) {
				t.Fatalf("seed %d: %d keys are listed and %d counted, of %d",
					seed, len(got), q.count, len(want))
			}
			room := 0
			for _, r := range q.runs {
				room += cap(r.records)
			}
			if seed < 3 && room > len(want)*4/3+min(2*keyRunMax, 8*len(want)) {
				t.Errorf("seed %d: capacity is %d for only %d keys", seed, room, len(want))
			}
		})
	}
}

// TestTimersFireInOrder adds and removes several pages of timers.
func TestTimersFireInOrder(t *testing.T) {
	d := rand.New(rand.NewPCG(4, 5))
	h := &timerHeap{}
	var jobs []*Job
	var seq uint64
	spec := (&Spec{}).Kept()
	growAndShrink(d, 5*1024, func(rise bool) {
		seq++
		if !rise {
			h.remove(takeAny(d, &jobs))
			return
		}
		j := &Job{Seq: seq, State: Delayed, Spec: spec, WakeAt: cell.Instant(1 + d.IntN(500))}
		h.add(j.WakeAt, j)
		jobs = append(jobs, j)
	}, func() {
		for _, j := range jobs {
			if !h.holds(j) || h.At(int(j.timer)-1).before(h.first()) {
				t.Fatalf("job %d is out of place among %d", j.Seq, len(jobs))
			}
		}
		room := h.Cap()
		if h.Len() != len(jobs) || room > 4*len(jobs)+8 {
			t.Errorf("the heap has %d timers and capacity %d, for %d jobs",
				h.Len(), room, len(jobs))
		}
	})
}
