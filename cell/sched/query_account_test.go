package sched

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/sched/tree"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// A debt carries over to a new scheduler, and shrinks to zero with the rounds even while its tenant
// is idle.
func TestDebtOutlivesARestart(t *testing.T) {
	old := newRig(t, nil)
	for range 3 {
		old.add(Item{Lane: laneOf("a"), Cost: 500_000})
		old.add(Item{Lane: laneOf("b"), Cost: 10_000})
	}
	old.grantUpTo(old.offer, 2)
	account := old.Query().LaneAccount(laneOf("a"))
	if account.Rounds < 40 {
		t.Fatalf("account = %+v, want a debt of at least 40 rounds", account)
	}
	d := newRig(t, nil)
	if d.restoreLane(laneOf("a"), account) {
		t.Error("the account of a tenant that is not known was restored")
	}
	d.weight("a", cell.WeightDefault)
	if !d.restoreLane(laneOf("a"), account) || d.Query().LaneAccount(laneOf("a")) != account {
		t.Errorf("got %+v, want %+v", d.Query().LaneAccount(laneOf("a")), account)
	}
	d.add(Item{Lane: laneOf("a"), Cost: 10_000})
	for range 100 {
		d.add(Item{Lane: laneOf("b"), Cost: 10_000})
		d.add(Item{Lane: laneOf("c"), Cost: 10_000})
	}
	if got := d.grantUpTo(d.offer, 70); strings.Contains(got, "a") {
		t.Error("a runs before its debt is over")
	}
	if got := d.grantUpTo(d.offer, 40); !strings.Contains(got, "a") {
		t.Error("a still waits after its debt is over")
	}
	d.check()
}

// A tenant and an organization that have reached their limits are still limited in a new scheduler.
func TestAccountsOutliveARestart(t *testing.T) {
	organization := tenancy.OrganizationPolicy{
		Organization: "o", Weight: 1000, Limit: 2 * cell.Unit,
	}
	tenant := tenancy.TenantPolicy{Tenant: "a", Organization: "o", Weight: 1000, Limit: cell.Unit}
	set := func(d *rig) {
		if err := errors.Join(d.SetOrganization(organization), d.SetTenant(tenant)); err != nil {
			t.Fatal(err)
		}
	}
	old := newRig(t, nil)
	set(old)
	old.add(Item{Lane: laneOf("a"), Cost: 60 * cell.Cost(cell.Unit)})
	old.grantUpTo(old.offer, 1)
	d := newRig(t, nil)
	if d.restoreTenant("a", cell.TenantAccount{}) ||
		d.restoreOrganization("o", cell.OrganizationAccount{}) {
		t.Error("accounts of an unknown tenant were restored")
	}
	set(d)
	o, ok := old.Query().OrganizationAccount("o")
	if !ok || !d.restoreTenant("a", old.Query().TenantAccount("a")) ||
		!d.restoreOrganization("o", o) {
		t.Fatal("accounts were not restored")
	}
	waits := d.add(Item{Lane: laneOf("a")})
	if w, _ := d.Query().Explain(d.now, waits); w.Reason != cause.ComputeLimit || w.Next != 1050*second {
		t.Errorf("unexpected explanation: %+v", w)
	}
	tenant.Limit = 0
	set(d)
	w, _ := d.Query().Explain(d.now, waits)
	if w.Reason != cause.OrganizationLimit || w.Next != 1020*second {
		t.Errorf("unexpected explanation: %+v", w)
	}
	if got, _ := d.Query().OrganizationAccount("o"); got.LimitTag != o.LimitTag {
		t.Errorf("got %+v, want %+v", got, o)
	}
	if d.Query().TenantAccount("unknown") != (cell.TenantAccount{}) ||
		d.Query().LaneAccount(laneOf("unknown")) != (cell.LaneAccount{}) {
		t.Error("an unknown tenant has an account")
	}
}

// Estimates follow observations, and the least recently observed one is evicted.
func TestEstimates(t *testing.T) {
	d := newRig(t, nil)
	if d.Observe("a", "op", 5) || d.setEstimate("a", "op", cell.Estimate{}) ||
		d.Query().Estimate("a", "op") != (cell.Estimate{}) {
		t.Error("an estimate was stored for an unknown tenant")
	}
	d.weight("a", cell.WeightDefault)
	for n := range EstimatesMax {
		d.setEstimate("a", cell.Operation(fmt.Sprint("op", n)), cell.Estimate{
			Mean: cell.Cost(n), Samples: 1,
		})
	}
	d.Observe("a", "op0", 100)
	if got := d.Query().Estimate("a", "op0"); got != (cell.Estimate{Mean: 50, Samples: 2}) {
		t.Errorf("Estimate = %+v, want a mean of 50 from 2 samples", got)
	}
	d.Observe("a", "another", 7)
	if d.Query().Estimate("a", "op1") != (cell.Estimate{}) ||
		d.Query().Estimate("a", "op2") == (cell.Estimate{}) {
		t.Error("want only the least recently observed estimate to be evicted")
	}
	if d.Query().Estimate("a", "another") != (cell.Estimate{Mean: 7, Samples: 1}) ||
		d.Query().Estimate("a", "op0").Samples != 2 {
		t.Error("the latest observation was evicted")
	}
	d.add(Item{Lane: laneOf("a"), Cost: 1})
	d.Observe("a", "op", 12_345)
	if g, ok := d.Next(d.ask(d.offer)); !ok || g.Cost != 12_345 {
		t.Errorf("granted %+v, want the observed cost", g)
	}
	d.check()
}

// A job that is not queued can update a concurrency key's limit.
func TestConcurrencyLimitUpdates(t *testing.T) {
	d := newRig(t, nil)
	key := func(most int64) []cell.ConcurrencyKey {
		return []cell.ConcurrencyKey{{Key: "k", Max: most}}
	}
	for range 4 {
		d.add(Item{Lane: laneOf("a"), Keys: key(1)})
	}
	got := d.grantUpTo(d.offer, 5)
	if got != "a1" || d.Query().KeyHeld("a", "k") != 1 || d.Query().KeyHeld("a", "l") != 0 ||
		d.Query().KeyHeld("b", "k") != 0 {
		t.Errorf("unexpected grants: %q", got)
	}
	d.Bound("a", key(3)[0], 9)
	d.Bound("a", key(1)[0], 8) // an earlier one
	d.Bound("unknown", key(1)[0], 10)
	if got := d.grantUpTo(d.offer, 5); got != "a2 a3" || d.Query().KeyHeld("a", "k") != 3 {
		t.Errorf("unexpected grants: %q", got)
	}
	d.Bound("a", key(-5)[0], 11)
	if w, _ := d.Query().Explain(d.now, id(4)); w.Bound != 1 || w.Value != 3 {
		t.Errorf("unexpected explanation: %+v", w)
	}
	d.check()
}

// A revoked job keeps the concurrency limit that a later job had set, until it runs again.
func TestConcurrencyLimitSurvivesRevocation(t *testing.T) {
	d := newRig(t, nil)
	key := func(most int64) []cell.ConcurrencyKey {
		return []cell.ConcurrencyKey{{Key: "k", Max: most}}
	}
	first := Item{Lane: laneOf("a"), Keys: key(2)}
	d.add(first)
	d.grantUpTo(d.offer, 1)
	d.add(Item{Lane: laneOf("a"), Keys: key(3)})
	held, _ := d.Query().Lease(id(1))
	first.ID, first.Seq, first.Operation = id(1), held.Seq, held.Operation
	if added, err := d.Add(first); !added || err != nil {
		t.Fatal(added, err)
	}
	d.Remove(id(2))
	d.Drop(id(1))
	d.Query().Bounds("a", func(name string, most int64) bool {
		if name != "k" || most != 3 {
			t.Errorf("%s has the limit %d, want 3", name, most)
		}
		return true
	})
	d.check()
}

// TestFirstAndOldest checks a lane's first runnable job and its oldest waiting job.
func TestFirstAndOldest(t *testing.T) {
	d := newRig(t, nil, "op", "other")
	if _, ok := d.Query().First(laneOf("a")); ok {
		t.Error("First found a job in an empty lane")
	}
	if _, ok := d.Query().Oldest(laneOf("a")); ok {
		t.Error("Oldest found a job in an empty lane")
	}
	key := []cell.ConcurrencyKey{{Key: "k", Max: 1}}
	d.add(Item{Lane: laneOf("a"), Created: 900 * second, Keys: key})
	d.add(Item{Lane: laneOf("a"), Created: 910 * second, Keys: key})
	d.add(Item{Lane: laneOf("a"), Created: 920 * second, Operation: "other"})
	d.grantUpTo(d.offer, 1)
	if first, ok := d.Query().First(laneOf("a")); !ok || first != id(3) {
		t.Errorf("First = %v, want job 3", first)
	}
	if oldest, ok := d.Query().Oldest(laneOf("a")); !ok || oldest != 910*second {
		t.Errorf("Oldest = %d, want 910 s", oldest)
	}
	d.add(Item{Lane: laneOf("delayed"), Created: 100 * second, Delayed: 800})
	d.add(Item{Lane: laneOf("delayed"), Created: 200 * second})
	if oldest, ok := d.Query().Oldest(laneOf("delayed")); !ok || oldest != 200*second {
		t.Errorf("with a delayed job, Oldest = %d, want 200 s", oldest)
	}
	d.Remove(id(4))
	d.Remove(id(5))
	d.add(Item{Lane: laneOf("delayed"), Created: 100 * second, Delayed: 800})
	if oldest, ok := d.Query().Oldest(laneOf("delayed")); !ok || oldest != 900*second {
		t.Errorf("with only a delayed job, Oldest = %d, want 900 s", oldest)
	}
	d.Remove(id(3))
	if first, ok := d.Query().First(laneOf("a")); !ok || first != id(2) {
		t.Errorf("First = %v, want the blocked job 2", first)
	}
}

func TestInvalidJobsAndLeasesAreRejected(t *testing.T) {
	d := newRig(t, nil)
	var field *cell.FieldError
	added, err := d.Add(Item{ID: id(1), Lane: laneOf("unknown")})
	if added || !errors.As(err, &field) || field.Field != "tenant" {
		t.Errorf("a job of an unknown tenant: %v %v", added, err)
	}
	d.add(Item{Lane: laneOf("a")})
	d.grantUpTo(d.offer, 1)
	moved := Item{ID: id(1), Lane: cell.Lane{Tenant: "a", Class: cell.ClassInteractive}}
	if added, err := d.Add(moved); added || !errors.As(err, &field) || field.Field != "job" {
		t.Errorf("a job that is held in another lane: %v %v", added, err)
	}
	for name, h := range map[string]Lease{
		"held twice":     {Job: id(1), Lane: laneOf("a")},
		"unknown tenant": {Job: id(2), Lane: laneOf("unknown")},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("the call did not panic")
				}
			}()
			d.AddLease(h)
		})
	}
	d.check()
}

// After the capacity is lowered below a reservation, the reservation may stay or shrink, but not
// grow.
func TestCapacityBelowExistingReservations(t *testing.T) {
	d := newRig(t, nil)
	p := tenancy.TenantPolicy{
		Tenant: "a", Weight: 1000, Reservation: [2]cell.Rate{0, 10 * cell.Unit},
	}
	d.policy(p)
	d.BoundCapacity([2]cell.Rate{0, 5 * cell.Unit})
	p.Weight = 2000
	d.policy(p)
	var field *cell.FieldError
	p.Reservation[1] = 11 * cell.Unit
	if err := d.SetTenant(p); !errors.As(err, &field) || field.Field != "reservation_batch" {
		t.Errorf("raising a reservation beyond the capacity: %v", err)
	}
	p.Reservation[1] = 4 * cell.Unit
	d.policy(p)
}

func TestConfig(t *testing.T) {
	if err := DefaultConfig().Validate(); err != nil {
		t.Error(err)
	}
	for name, change := range map[string]func(*Config){
		"interactive.nominal":      func(c *Config) { c.Bulkheads[0].NominalParts = 0 },
		"batch.lendable_percent":   func(c *Config) { c.Bulkheads[1].LendablePercent = 101 },
		"batch.borrow_max_percent": func(c *Config) { c.Bulkheads[1].BorrowMaxPercent = -1 },
		"interactive.lend_after":   func(c *Config) { c.Bulkheads[0].LendAfter = -1 },
		"interactive.preempt_after": func(c *Config) {
			c.Bulkheads[0].PreemptAfter = WaitMax + 1
		},
		"batch.capacity": func(c *Config) {
			c.Bulkheads[1].Capacity = cell.RateMax + 1
		},
		"batch.burst":  func(c *Config) { c.Bulkheads[1].Burst = time.Microsecond },
		"policy":       func(c *Config) { c.Policy = 2 },
		"cost.default": func(c *Config) { c.CostDefault = 0 },
		"overrun_min":  func(c *Config) { c.OverrunMin = -1 },
		"quantum":      func(c *Config) { c.Quantum = 1 },
		"lanes_max":    func(c *Config) { c.LanesMax = 1 },
		"interactive.nominal is -9223": func(c *Config) {
			c.Bulkheads[0].NominalParts = math.MinInt64
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := DefaultConfig()
			change(&cfg)
			if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), name) {
				t.Error(err)
			}
			if _, err := New(cfg, 0); err == nil {
				t.Error("New accepted an invalid configuration")
			}
		})
	}
	for _, p := range []Policy{PolicyFairlead, PolicyFIFO} {
		if got, err := ParsePolicy("policy", p.String()); got != p || err != nil {
			t.Error(got, err)
		}
	}
	var field *cell.FieldError
	if _, err := ParsePolicy("policy", Policy(7).String()); !errors.As(err, &field) {
		t.Error(err)
	}
}

// TestCheckDetectsCorruption breaks each of Check's invariants in turn.
func TestCheckDetectsCorruption(t *testing.T) {
	for name, damage := range map[string]func(*rig){
		"is both queued and held": func(d *rig) {
			d.store.jobs.get(id(3)).lease = d.store.jobs.get(id(1)).lease
		},
		"neither waits nor is held":     func(d *rig) { d.store.jobs.get(id(3)).group = nil },
		"jobs wait, and":                func(d *rig) { d.waiting++ },
		"live, ending leases":           func(d *rig) { d.bulkheads.used[1]-- },
		"1 leases, not 2":               func(d *rig) { d.tenantOf("a").leases++ },
		"is carried by 1 leases":        func(d *rig) { d.tenantOf("a").keys["k"].leases++ },
		"references, and":               func(d *rig) { d.tenantOf("a").keys["k"].refs++ },
		"and capped is":                 func(d *rig) { d.tenantOf("b").caps.capped = false },
		"and paced is":                  func(d *rig) { d.tenantOf("b").caps.paced = false },
		"waits for key k (0 of 1 held)": func(d *rig) { d.tenantOf("a").keys["k"].leases = 0 },
		"offers a job that key k blocks": func(d *rig) {
			d.queueTop("c").keys[0] = d.tenantOf("a").keys["k"]
		},
		"queues for set 0": func(d *rig) {
			d.tenantOf("c").lanes[1].offered[0]++
		},
		"is not among the lanes":             func(d *rig) { d.tenantOf("c").lanes[1].at = 99 },
		"fall due":                           func(d *rig) { d.leases.due = nil },
		"leases due: the element at 1":       func(d *rig) { d.leases.due[1].dueAt = 0 },
		"jobs ready, and":                    func(d *rig) { d.tenantOf("c").lanes[1].ready++ },
		"is of tenant c, which is forgotten": func(d *rig) { d.tenantOf("c").jobs = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			d := newRig(t, nil)
			d.policy(tenancy.TenantPolicy{
				Tenant: "b", Weight: 1000, RunningMax: 1,
				Starts: tenancy.StartRate{Jobs: 1, Per: time.Hour},
			})
			key := []cell.ConcurrencyKey{{Key: "k", Max: 1}}
			d.add(Item{Lane: laneOf("a"), Keys: key})
			d.add(Item{Lane: laneOf("b")})
			d.grantUpTo(d.offer, 2)
			d.add(Item{Lane: laneOf("a"), Keys: key})
			d.add(Item{Lane: laneOf("b")})
			d.add(Item{Lane: laneOf("c")})
			d.check()
			damage(d)
			if err := d.Check(); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("%q is missing from the findings: %v", name, err)
			}
		})
	}
}

func (d *rig) queueTop(tenant cell.TenantID) *keyGroup {
	return d.tenantOf(tenant).lanes[1].queues[0].top
}

// TestLeaseRecords reads back granted and restored leases.
func TestLeaseRecords(t *testing.T) {
	d := newRig(t, nil)
	d.add(Item{Lane: laneOf("a"), Cost: 70_000, Preemptible: true})
	d.grantUpTo(d.offer, 1)
	h, ok := d.Query().Lease(id(1))
	if want := (Lease{
		Job: id(1), Lane: laneOf("a"), Operation: "op", Seq: 1, Tier: tree.TierShared,
		Offer: d.offer, Offered: true, Charged: 70_000, Granted: 1000 * second,
		Preemptible: true,
	}); !ok || fmt.Sprint(h) != fmt.Sprint(want) {
		t.Errorf("got %+v, want %+v", h, want)
	}
	d.AddLease(Lease{Job: id(9), Lane: laneOf("a"), Charged: -7})
	if h, _ := d.Query().Lease(id(9)); h.Offered || h.Tier != tree.TierShared || h.Charged != 0 {
		t.Errorf("unexpected lease: %+v", h)
	}
	d.Adopt(id(9), d.offer, [2]bool{true, true})
	d.Adopt(id(8), d.offer, [2]bool{true, true})
	if h, _ := d.Query().Lease(id(9)); !h.Offered || h.Offer != d.offer {
		t.Errorf("unexpected lease: %+v", h)
	}
	if _, ok := d.Query().Lease(id(8)); ok || d.Query().LeaseCount("a") != 2 ||
		d.Query().LeaseCount("unknown") != 0 {
		t.Error("an unknown tenant holds a lease")
	}
	d.check()
}
