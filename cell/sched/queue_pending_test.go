package sched

import (
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/cell"
)

// Thousands of jobs share two concurrency keys and each have a third, so every finished job moves
// them all to another key's wait list. No single call moves them all, other tenants' jobs run
// meanwhile, and no job is forgotten.
func TestChainsDoNotHoldUpOthers(t *testing.T) {
	const chain = 3000
	d := newRig(t, nil)
	keys := func(names ...string) []cell.ConcurrencyKey {
		var out []cell.ConcurrencyKey
		for _, name := range names {
			out = append(out, cell.ConcurrencyKey{Key: name, Max: 1})
		}
		return out
	}
	d.add(Item{Lane: laneOf("p"), Keys: keys("a")})
	d.add(Item{Lane: laneOf("p"), Keys: keys("b")})
	if got := d.grantUpTo(d.offer, 5); got != "p1 p2" {
		t.Fatal(got)
	}
	for n := range chain {
		d.add(Item{
			Lane: laneOf("p"),
			Keys: keys("a", "b", fmt.Sprint("own", n)),
		})
	}
	asleep := func(key string) int64 { return d.tenantOf("p").keys[key].sleepers() }
	if n := asleep("a"); n != chain {
		t.Fatalf("%d jobs wait for key a", n)
	}
	d.Drop(id(1))
	if n := asleep("b"); n == 0 || n > movesMax {
		t.Fatalf("one call has moved %d", n)
	}
	if at := d.Wake(d.now); at != d.now {
		t.Errorf("Wake = %d, although deferred work remains", at)
	}
	d.add(Item{Lane: laneOf("q")})
	if got := d.grantUpTo(d.offer, 2); got != fmt.Sprint("q", chain+3) {
		t.Errorf("%q is granted meanwhile", got)
	}
	d.check()
	calls := 0
	for !d.queues.pending.empty() {
		d.Advance(d.now + 1)
		calls++
	}
	if n := asleep("b"); n != chain || calls > chain/movesMax {
		t.Errorf("%d jobs wait for the other key after %d calls", n, calls)
	}
	if at := d.Wake(d.now); at != 1001*second {
		t.Errorf("wakes at %d, but only an overrun is pending", at)
	}
	d.Drop(id(2))
	if got := d.grantUpTo(d.offer, 2); got != "p3" {
		t.Errorf("%q is granted in the end", got)
	}
	d.check()
}

// Thousands of operations wait for one concurrency key. When it frees up, they are woken over
// several calls.
func TestManyOperationsShareAKey(t *testing.T) {
	const operations = 1000
	names := []cell.Operation{"op"}
	for n := range headsScanned - 1 {
		names = append(names, cell.Operation(fmt.Sprint("op", operations-1-n)))
	}
	d := newRig(t, nil, names...)
	key := []cell.ConcurrencyKey{{Key: "k", Max: 1}}
	d.add(Item{Lane: laneOf("p"), Keys: key})
	if got := d.grantUpTo(d.offer, 2); got != "p1" {
		t.Fatal(got)
	}
	for n := range operations {
		d.add(Item{
			Lane: laneOf("p"), Operation: cell.Operation(fmt.Sprint("op", n)),
			Keys: key,
		})
	}
	d.Drop(id(1))
	granted := 0
	for range 20 * headsScanned {
		d.Advance(d.now + 1)
		g, ok := d.Next(d.ask(d.offer))
		if ok {
			granted++
			d.Drop(g.Item.ID)
		}
	}
	if granted != headsScanned-1 {
		t.Errorf("%d of %d that are offered have run", granted, headsScanned-1)
	}
	d.check()
}
