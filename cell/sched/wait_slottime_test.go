package sched

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// TestLentSlots lets batch borrow the three slots of interactive, which takes two of them back.
func TestLentSlots(t *testing.T) {
	d := newRig(t, func(c *Config) { c.Bulkheads[0].LendAfter, c.KeptMaxPercent = 0, 0 })
	d.Resize(5, 5)
	d.Staff(d.offer, [2]bool{true, true}, 5, 5)
	for range 5 {
		d.add(Item{Lane: laneOf("a")})
	}
	d.grantUpTo(d.offer, 5)
	d.Advance(d.now + 10*second)
	for range 2 {
		d.add(Item{Lane: cell.Lane{Tenant: "b", Class: cell.ClassInteractive}})
	}
	for i, want := range []time.Duration{0, 2 * time.Second} {
		d.Advance(d.now + second)
		d.Drop(id(uint64(i + 1)))
		if g, ok := d.Next(d.ask(d.offer)); !ok || g.Reclaim != want {
			t.Errorf("grant %d: %t after %v, want %v", i, ok, g.Reclaim, want)
		}
	}
	classes := [2]cell.ClassTime{{Used: 1, Lent: 35}, {Used: 59, Borrowed: 35}}
	if got, want := d.Query().SlotTime(), (cell.SlotTime{Live: 60, Classes: classes}); got != want {
		t.Errorf("slot time %+v, want %+v", got, want)
	}
}

// TestWaitsBeyondTrackingLimits exceeds the tracked worker pools, and the tracked key groups of one
// concurrency key.
func TestWaitsBeyondTrackingLimits(t *testing.T) {
	d := newRig(t, nil)
	d.Staff(d.offer, [2]bool{true, true}, 9, 9)
	var keyed cell.JobID
	for n := range 3 * watchedMax {
		keys := []cell.ConcurrencyKey{{Key: "all", Max: 1}, {Key: fmt.Sprint(n), Max: 1}}
		keyed = d.add(Item{Lane: laneOf("a"), Keys: keys})
	}
	d.grantUpTo(d.offer, 1)
	for n := range 2*poolsMax - 1 {
		if _, err := d.Open([]cell.Operation{"op"}, cell.WorkerGroup(n+1)); err != nil {
			t.Fatal(err)
		}
		name := tenantNumbered(n)
		d.policy(tenancy.TenantPolicy{Tenant: name, Weight: cell.WeightDefault, Groups: 1 << n})
		d.add(Item{Lane: laneOf(name)})
	}
	d.Advance(d.now + second)
	if len(d.stats.pools) != poolsMax+1 {
		t.Errorf("%d pools", len(d.stats.pools))
	}
	if w, _ := d.Query().Waited(keyed); w.Parts != (cell.WaitParts{cell.WaitKey: time.Second}) {
		t.Errorf("behind a full key: %v", w.Parts)
	}
	if w, _ := d.Query().Waited(id(d.seq)); w.Parts.Total() != time.Second {
		t.Errorf("in the shared pool: %v", w.Parts)
	}
}

// BenchmarkWaits measures a job's cycle with and without wait tracking. The clock advances for
// every job, which is the worst case.
func BenchmarkWaits(b *testing.B) {
	for _, tenants := range []int{10, 10_000} {
		for _, off := range []bool{false, true} {
			b.Run(fmt.Sprintf("tenants=%d/off=%t", tenants, off), func(b *testing.B) {
				d := newRig(b, func(c *Config) { c.WaitsOff = off })
				d.Resize(8, 8)
				d.Staff(d.offer, [2]bool{true, true}, 8, 8)
				for n := range 4 * tenants {
					d.add(Item{Lane: laneOf(tenantNumbered(n % tenants))})
				}
				m := &benchScheduler{Scheduler: d.Scheduler, t: b, ask: d.ask(d.offer)}
				var running []Item
				for b.Loop() {
					for g, ok := d.Next(m.ask); ok; g, ok = d.Next(m.ask) {
						running = append(running, g.Item)
					}
					d.Advance(d.now.Add(100 * time.Microsecond))
					d.Drop(running[0].ID)
					m.add(running[0])
					running = append(running[:0], running[1:]...)
				}
			})
		}
	}
}
