package limit

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

// For any sequence of acquires and releases, the count equals the amount held and never exceeds the
// capacity. A tenant that holds nothing gets an equal share immediately, however many others are
// greedy.
func TestFairQueueLeavesCapacityForNewcomers(t *testing.T) {
	done, cancel := context.WithCancel(t.Context()) // so that no call blocks
	cancel()
	rapid.Check(t, func(t *rapid.T) {
		const total = 1 << 20
		q := NewFairQueue[cell.TenantID](total, time.Second)
		held := map[cell.TenantID][]int64{}
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			tenant := cell.TenantID(fmt.Sprint("t", rapid.IntRange(0, 6).Draw(t, "tenant")))
			if own := held[tenant]; len(own) > 0 && rapid.IntRange(0, 3).Draw(t, "give") == 0 {
				q.Release(tenant, own[0])
				held[tenant] = own[1:]
			} else if n := rapid.Int64Range(1, total/4).Draw(t, "bytes"); q.Acquire(done,
				tenant, n, 0) == nil {
				held[tenant] = append(held[tenant], n)
			}
			sum := int64(0)
			for tenant, own := range held {
				mine := int64(0)
				for _, n := range own {
					mine += n
				}
				if mine != q.held.Of(tenant) {
					t.Fatalf("%s holds %d, counted %d", tenant, mine, q.held.Of(tenant))
				}
				sum += mine
			}
			if sum != q.Used() || sum > total {
				t.Fatalf("%d are held and %d counted, of %d", sum, q.Used(), total)
			}
		}
	})
	for _, floods := range []int{1, 2, 10, 100} {
		q := NewFairQueue[cell.TenantID](1<<30, time.Second)
		for range 1000 {
			for i := range floods {
				_ = q.Acquire(done, cell.TenantID(fmt.Sprint("flood", i)), 1<<20, 0)
			}
		}
		share := int64(1<<30)/int64(floods+1) - 1<<20
		if q.Acquire(done, "newcomer", share, 0) != nil {
			t.Errorf("%d floods hold %d and leave a newcomer less than %d", floods, q.Used(), share)
		}
	}
}

// Waiters are served as soon as capacity is free, starting with the one that holds the least. They
// are rejected after a second.
func TestFairQueueOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewFairQueue[cell.TenantID](100, time.Second)
		for tenant, n := range map[cell.TenantID]int64{"much": 50, "some": 30} {
			if q.Acquire(t.Context(), tenant, n, 0) != nil {
				t.Fatalf("Acquire failed for %s", tenant)
			}
		}
		order := make(chan cell.TenantID, 3)
		for _, tenant := range []cell.TenantID{"much", "some", "none"} {
			go func() {
				if q.Acquire(t.Context(), tenant, 25, 0) == nil {
					order <- tenant
				}
			}()
			synctest.Wait()
		}
		q.Release("much", 10)
		if first := <-order; first != "none" {
			t.Errorf("%s was served first", first)
		}
		q.Release("much", 40)
		if second := <-order; second != "some" && second != "much" {
			t.Errorf("%s was served second", second)
		}
		began := time.Now()
		why := q.Acquire(t.Context(), "late", 90, 0)
		if why == nil || why.OverShare || time.Since(began) != time.Second {
			t.Errorf("an unsatisfiable request returned after %v with %+v", time.Since(began), why)
		}
		if why := q.Acquire(t.Context(), "capped", 20, 10); why == nil || !why.OverShare ||
			why.Bound != 10 {
			t.Errorf("a request over the tenant's own limit: %+v", why)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if q.waiting != 0 || len(q.queues) != 0 {
			t.Errorf("%d still wait, in %d queues", q.waiting, len(q.queues))
		}
	})
}

// Two backlogged tenants alternate, however many waiters each has.
func TestFairQueueAlternates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewFairQueue[cell.TenantID](1, time.Second)
		if q.Acquire(t.Context(), "flood", 1, 0) != nil {
			t.Fatal("the first Acquire failed")
		}
		var order []cell.TenantID // guarded by the one turn
		queue := func(tenant cell.TenantID, n int) {
			for range n {
				go func() {
					if q.Acquire(t.Context(), tenant, 1, 0) == nil {
						order = append(order, tenant)
						q.Release(tenant, 1)
					}
				}()
			}
			synctest.Wait()
		}
		queue("flood", 20)
		queue("modest", 3)
		q.Release("flood", 1)
		synctest.Wait()
		if len(order) != 23 || !slices.Contains(order[:2], "modest") ||
			!slices.Contains(order[2:4], "modest") || !slices.Contains(order[4:6], "modest") {
			t.Errorf("tenants were served in the order %v", order)
		}
	})
}
