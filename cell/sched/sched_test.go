package sched

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// TestLaneOrder checks the order within a lane: age plus priority in seconds, then the deadline,
// then the order of acceptance.
func TestLaneOrder(t *testing.T) {
	at := func(s int64, priority int32, deadline cell.Instant) Item {
		return Item{
			Lane: laneOf("j"), Created: 1000*second + cell.Instant(s)*second, Deadline: deadline,
			Priority: priority,
		}
	}
	for name, c := range map[string]struct {
		items []Item
		want  string
	}{
		"acceptance":               {[]Item{at(0, 0, 0), at(0, 0, 0), at(0, 0, 0)}, "j1 j2 j3"},
		"priority":                 {[]Item{at(0, 0, 0), at(0, 1, 0), at(0, 2, 0)}, "j3 j2 j1"},
		"age against a head start": {[]Item{at(5, 10, 0), at(0, 0, 0), at(20, 10, 0)}, "j1 j2 j3"},
		"negative priority":        {[]Item{at(0, -10, 0), at(5, 0, 0), at(20, 0, 0)}, "j2 j1 j3"},
		"equal heads: deadline": {
			[]Item{at(0, 0, 0), at(0, 0, 9000*second), at(0, 0, 8000*second)}, "j3 j2 j1",
		},
		"deadline is after age": {[]Item{at(0, 0, 0), at(1, 0, 8000*second)}, "j1 j2"},
		"equal in all: acceptance": {
			[]Item{at(0, 5, 9000*second), at(5, 10, 9000*second)}, "j1 j2",
		},
		"the highest priority ages": {[]Item{at(0, 1<<31-1, 0), at(0, -1<<31, 0)}, "j1 j2"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, operations := range [][]cell.Operation{{"op"}, {"op", "b", "c"}} {
				d := newRig(t, nil, operations...)
				for i, it := range c.items {
					it.Operation = operations[i%len(operations)]
					d.add(it)
				}
				for n, it := range c.items {
					p, ok := d.Query().Place(id(uint64(n + 1)))
					want := int64(slices.Index(strings.Fields(c.want), d.names[id(uint64(n+1))]) +
						1)
					if !ok || p.Position != want {
						t.Errorf("job %d, %+v, is at position %d, want %d",
							n+1, it, p.Position, want)
					}
				}
				if got := d.grantUpTo(d.offer, 10); got != c.want {
					t.Errorf("got %s, want %s", got, c.want)
				}
			}
		})
	}
}

// Jobs that no worker offers do not block the jobs behind them, and run once a worker arrives.
func TestBlockedHeads(t *testing.T) {
	d := newRig(t, nil)
	for n := range 1000 {
		d.add(Item{
			Lane: laneOf("a"), Operation: "gpu", Priority: 1000,
		})
		d.add(Item{Lane: laneOf(cell.TenantID(fmt.Sprint("x", n))), Operation: "gpu"})
	}
	d.add(Item{Lane: laneOf("a")})
	d.add(Item{Lane: laneOf("b")})
	if got := d.grantUpTo(d.offer, 10); got != "a2001 b2002" {
		t.Fatal(got)
	}
	if d.turns.Waiting(cell.ClassBatch, drr.SetID(d.offer)) != 0 {
		t.Error("lanes with nothing to offer are in the rotation")
	}
	gpu := d.open("gpu")
	d.awaitOpening()
	if got := len(strings.Fields(d.grantUpTo(gpu, 5000))); got != 2000 {
		t.Errorf("%d of 2000 run", got)
	}
}

// Every policy discards jobs that are past their deadline during dispatch.
func TestLateJobs(t *testing.T) {
	for _, policy := range []Policy{PolicyFairlead, PolicyFIFO} {
		d := newRig(t, func(c *Config) { c.Policy = policy })
		for range 100 {
			d.add(Item{Lane: laneOf("a"), Deadline: 1000 * second})
		}
		d.add(Item{Lane: laneOf("a"), Deadline: 1001 * second})
		if got := d.grantUpTo(d.offer, 10); got != "a101" || d.Len() != 0 {
			t.Errorf("%v: %q, and %d wait", policy, got, d.Len())
		}
	}
}

func TestFIFO(t *testing.T) {
	d := newRig(t, func(c *Config) { c.Policy = PolicyFIFO })
	for n := range 6 {
		d.add(Item{
			Lane: laneOf([]cell.TenantID{"a", "a", "b"}[n%3]), Cost: 1_000_000,
			Priority: int32(n),
		})
	}
	if got := d.grantUpTo(d.offer, 10); got != "a1 a2 b3 a4 a5 b6" {
		t.Error(got)
	}
	if _, ok := d.NextPrivate(0, "a", []cell.Operation{"op"}, [2]bool{true, true}); ok {
		t.Error("a private worker was granted a job from the shared queue")
	}
}

// TestOffers opens and closes offer sets.
func TestOffers(t *testing.T) {
	d := newRig(t, nil)
	d.add(Item{Lane: laneOf("a"), Operation: "x"})
	d.add(Item{Lane: laneOf("b"), Operation: "y"})
	xy, x := d.open("x", "y"), d.open("x")
	if again := d.open("y", "x"); again != xy {
		t.Error("the same operations in another order are another offer")
	}
	if xy == x {
		t.Error("different operations got the same offer ID")
	}
	if got := d.grantUpTo(x, 5); got != "a1" {
		t.Error(got)
	}
	if !d.Query().Starved() || d.Query().Takeable() == 0 {
		t.Error("b waits and is offered")
	}
	d.Leave(xy)
	d.Leave(xy)
	if d.Query().Starved() {
		t.Error("y is no longer offered")
	}
	if again := d.open("x", "y"); again != xy {
		t.Error("an offer without workers was evicted below the limit")
	}
	if got := d.grantUpTo(xy, 5); got != "b2" {
		t.Error(got)
	}
}

// At the limit of offer sets, the oldest one without workers is evicted. If all have workers, the
// new one is rejected.
func TestOffersEvicted(t *testing.T) {
	d := newRig(t, nil)
	offers := []OfferID{d.offer}
	for n := 1; n < OffersMax; n++ {
		offers = append(offers, d.open(cell.Operation(fmt.Sprint("n", n))))
	}
	var limit *cell.LimitError
	_, err := d.Open([]cell.Operation{"more"}, 0)
	if !errors.As(err, &limit) || limit.Limit != "offer_sets_max" || limit.Bound != OffersMax {
		t.Fatalf("the offer beyond the last: %v", err)
	}
	if _, err := d.Change(offers[9], []cell.Operation{"more"}, 0); err != nil {
		t.Fatalf("the only worker of an offer may not change it: %v", err)
	}
	d.add(Item{Lane: laneOf("a"), Operation: "n7"})
	d.Leave(offers[7])
	d.Leave(offers[5])
	if got := d.open("fresh", "n7"); got != offers[5] {
		t.Errorf("offer %d was evicted, want the least recently used, %d", got, offers[5])
	}
	if got := d.open("newer"); got != offers[7] {
		t.Errorf("the wrong offer was evicted: %d", got)
	}
	d.check() // a lane was active in the evicted set
	if got := d.grantUpTo(offers[7], 5); got != "" {
		t.Errorf("an offer of other operations was given %s", got)
	}
	if got := d.grantUpTo(offers[5], 5); got != "a1" {
		t.Errorf("unexpected grants: %q", got)
	}
	if _, err := d.Change(offers[3], []cell.Operation{"n4"}, 0); err != nil {
		t.Errorf("joining another offer: %v", err)
	}
	d.check()
}

// Each worker group needs its own offer set. With all groups present, another set fits only after a
// group's last worker leaves.
func TestOffersOfGroups(t *testing.T) {
	d := newRig(t, nil)
	d.Leave(d.offer)
	var offers []OfferID
	for g := cell.WorkerGroup(1); g <= cell.WorkerGroupsMax; g++ {
		for range 2 {
			offer, err := d.Open([]cell.Operation{"op"}, g)
			if err != nil {
				t.Fatalf("group %d: %v", g, err)
			}
			offers = append(offers, offer)
		}
	}
	var limit *cell.LimitError
	_, err := d.Open([]cell.Operation{"op"}, 0)
	if !errors.As(err, &limit) || limit.Limit != "offer_sets_max" ||
		!strings.Contains(limit.Remedy, "groups") {
		t.Fatalf("a worker without a group after 64 offers: %v", err)
	}
	err = d.SetTenant(tenancy.TenantPolicy{
		Tenant: "a", Weight: cell.WeightDefault, Groups: 1<<63 | 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	d.add(Item{Lane: laneOf("a"), Operation: "op"})
	d.add(Item{Lane: laneOf("a"), Operation: "op"})
	d.Leave(offers[0])
	d.Leave(offers[1])
	d.check() // a stays active in the offer set of the group that left
	other, err := d.Open([]cell.Operation{"op"}, 0)
	if err != nil || other != offers[0] {
		t.Fatalf("a worker without a group after 63 offers: %v, %v", other, err)
	}
	d.check() // the lane was active in the evicted set
	if got := d.grantUpTo(other, 5); got != "" {
		t.Errorf("a worker without a group was given %s", got)
	}
	if got := d.grantUpTo(offers[127], 5); got != "a1 a2" {
		t.Errorf("a worker of the 64th group was given %q", got)
	}
}

// TestWeightChangesApplyToQueuedJobs changes weights after all jobs are queued.
func TestWeightChangesApplyToQueuedJobs(t *testing.T) {
	d := newRig(t, nil)
	for range 300 {
		d.add(Item{Lane: laneOf("a"), Cost: 10_000})
		d.add(Item{Lane: laneOf("b"), Cost: 10_000})
	}
	count := func(n int) (a, b int) {
		got := d.grantUpTo(d.offer, n)
		return strings.Count(got, "a"), strings.Count(got, "b")
	}
	if a, b := count(40); a != 20 || b != 20 {
		t.Errorf("at equal weights %d and %d", a, b)
	}
	d.weight("b", 3000)
	if a, b := count(40); a < 9 || a > 11 || b < 29 || b > 31 {
		t.Errorf("at 1 to 3 %d and %d", a, b)
	}
	d.weight("a", 0)
	if a, b := count(50); a != 0 || b != 50 {
		t.Errorf("at 0 to 3 %d and %d", a, b)
	}
	var bad *cell.FieldError
	if err := d.SetTenant(tenancy.TenantPolicy{Tenant: "a", Weight: -1}); !errors.As(err, &bad) {
		t.Errorf("a negative weight: %v", err)
	}
}

func TestLanesBounded(t *testing.T) {
	d := newRig(t, func(c *Config) { c.LanesMax = 4 })
	for _, tenant := range []cell.TenantID{"a", "b", "a"} {
		d.weight(tenant, 1000)
	}
	var limit *cell.LimitError
	err := d.SetTenant(tenancy.TenantPolicy{Tenant: "c", Weight: 1000})
	if !errors.As(err, &limit) || limit.Limit != "lanes_max" || limit.Scope != cell.ScopeCell {
		t.Errorf("a tenant too many: %v", err)
	}
}

func TestNextPrivate(t *testing.T) {
	d := newRig(t, nil)
	d.add(Item{Lane: laneOf("a")})
	d.add(Item{Lane: laneOf("b")})
	d.add(Item{Lane: laneOf("a"), Operation: "own", Priority: 5})
	d.add(Item{Lane: cell.Lane{Tenant: "a", Class: cell.ClassInteractive}, Deadline: 1})
	var got []string
	for {
		g, ok := d.NextPrivate(second, "a", []cell.Operation{"none", "op", "own"},
			[2]bool{true, true})
		if !ok {
			break
		}
		if g.Cost != 0 {
			t.Error("a private worker's job is charged")
		}
		got = append(got, d.names[g.Item.ID])
	}
	if s := strings.Join(got, " "); s != "a3 a1" || d.Len() != 1 {
		t.Errorf("%s, and %d wait", s, d.Len())
	}
	if u := d.Query().Use(cell.ClassBatch).Used; u != 0 {
		t.Errorf("they hold %d of the cell's slots", u)
	}
}

func TestPlace(t *testing.T) {
	d := newRig(t, nil)
	d.Resize(1, 1)
	d.add(Item{Lane: laneOf("a")})
	last := d.add(Item{Lane: laneOf("a")})
	d.add(Item{Lane: laneOf("b")})
	if p, ok := d.Query().Place(last); !ok || p != (Place{Position: 2, Tenants: 2, MayTake: true}) {
		t.Errorf("Place = %+v, %v", p, ok)
	}
	d.grantUpTo(d.offer, 1)
	if p, ok := d.Query().Place(last); !ok || p != (Place{Position: 1, Tenants: 2}) {
		t.Errorf("Place = %+v, %v", p, ok)
	}
	d.Remove(last)
	if _, ok := d.Query().Place(last); ok || d.Remove(last) || d.Query().Waits(last) {
		t.Error("a removed job is still waiting")
	}
}
