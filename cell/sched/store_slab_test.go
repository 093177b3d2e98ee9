package sched

import (
	"math/rand/v2"
	"reflect"
	"runtime"
	"runtime/metrics"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

func backlogScheduler(t *testing.T) *Scheduler {
	t.Helper()
	s, err := New(DefaultConfig(), 1)
	if err == nil {
		err = s.SetTenant(tenancy.TenantPolicy{Tenant: "a", Weight: cell.WeightDefault})
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func backlogItem(n int) Item {
	it := Item{Lane: laneOf("a"), Operation: "op", Seq: uint64(n), Bytes: int64(n)}
	it.Delayed = int32(n % 3)
	it.Created = cell.Instant(n) * cell.Instant(time.Millisecond)
	it.ID[0], it.ID[1], it.ID[2] = byte(n), byte(n>>8), byte(n>>16)
	return it
}

// TestSlabsDoNotChangeBehavior compares schedulers with and without slabs, while the backlog grows
// and shrinks.
func TestSlabsDoNotChangeBehavior(t *testing.T) {
	d := rand.New(rand.NewPCG(1, 2))
	with, without := backlogScheduler(t), backlogScheduler(t)
	without.store.slabIndex.heapJobs = 1 << 30
	added, most := 0, 0
	for step := range testenv.Size(20_000, 60_000) {
		roll, next, other := d.IntN(100), backlogItem(added+1), backlogItem(1+d.IntN(added+1))
		if step/10_000%2 == 1 && roll < 45 {
			roll = 99
		}
		if roll < 5 {
			next.Priority = d.Int32N(5) - 2
		}
		do := func(s *Scheduler) any {
			s.Advance(next.Created)
			switch {
			case roll < 60:
				ok, _ := s.Add(next)
				s.Backdate(next.ID, next.Created-cell.Instant(roll), cell.WaitUnknown)
				return ok
			case roll < 63:
				ok, _ := s.Add(other) // it waits already, or runs again
				return ok
			case roll < 80:
				return s.Remove(other.ID)
			case roll < 81:
				s.SetPriority(other.ID, int32(step%3-1))
				return s.Query().Front(other.Lane, FrontMax)
			}
			g, ok := s.NextPrivate(next.Created, "a", []cell.Operation{"op"}, [2]bool{true, true})
			s.Drop(g.Item.ID)
			return []any{g, ok}
		}
		if got, want := do(with), do(without); !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d, roll %d: %+v, and without slabs %+v", step, roll, got, want)
		}
		if roll < 60 {
			added++
		}
		most = max(most, with.store.slabIndex.byID.Len())
		if step%1000 == 0 {
			if err := with.Check(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if most < 2000 {
		t.Errorf("at most %d jobs were stored in slabs", most)
	}
}

// scannedBytes returns the heap bytes that the garbage collector scans.
func scannedBytes() int64 {
	runtime.GC()
	sample := []metrics.Sample{{Name: "/gc/scan/heap:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64()) //nolint:gosec // below 2^63
}

func TestGCDoesNotScanBacklog(t *testing.T) {
	testenv.NeedFull(t, "it queues 200,000 jobs")
	const jobs, spared = 200_000, 100
	s, before := backlogScheduler(t), scannedBytes()
	for n := range jobs {
		if _, err := s.Add(backlogItem(n + 1)); err != nil {
			t.Fatal(err)
		}
	}
	if each := (scannedBytes() - before) / jobs; each > 4 {
		t.Errorf("the collector scans %d bytes for each job", each)
	}
	for n := range jobs {
		if n%spared != 0 {
			s.Remove(backlogItem(n + 1).ID)
		}
	}
	// Jobs that are far apart keep no slab.
	slabs := slices.Collect(s.store.slabIndex.slabs.All)
	if len(slabs) > 0 || s.Len() != jobs/spared {
		t.Errorf("%d slabs are kept for %d jobs", len(slabs), s.Len())
	}
}
