package fairness

import (
	"fmt"
	"math/bits"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// shuffleShard draws a shuffle shard of at most three groups, or none.
func (w *simulation) shuffleShard(groups int) uint64 {
	shuffleShard := uint64(0)
	for range w.rng.IntN(4) {
		shuffleShard |= cell.WorkerGroup(1 + w.rng.IntN(groups)).Bit()
	}
	return shuffleShard
}

// assignShards adds worker groups to a simulation, and gives its tenants shuffle shards.
func (w *simulation) assignShards(t *rapid.T, groups int) {
	for g := range groups {
		ops := []cell.Operation{"op"}
		if rapid.Bool().Draw(t, "other") {
			ops = append(ops, "other")
		}
		w.groupPool(cell.WorkerGroup(g+1), rapid.IntRange(1, 3).Draw(t, "slots"), ops...)
	}
	for i := range len(w.books) { // mixed names them by their numbers
		p := w.books[cell.TenantID(fmt.Sprintf("tenant-%d", i))].policy
		p.Groups = w.shuffleShard(groups)
		w.tenant(p)
	}
}

// TestShardsMayChange is TestAnythingMayChange with worker groups and changing shuffle shards. Jobs
// run only in their shard and leave none of its slots idle. The wait reasons name the shard.
func TestShardsMayChange(t *testing.T) {
	cases(t, 20, func(t *rapid.T) {
		w := mixed(t, quickConfig())
		groups := rapid.IntRange(1, 6).Draw(t, "groups")
		w.assignShards(t, groups)
		anythingChanges(t, w, groups)
	})
}

// The wait of a tenant with one job at a time, in a group of s slots that the poison tenant does
// not use. During its wait t, those slots run earlier jobs and the jobs of the group's n other
// tenants. The waiting tenant is charged nothing, so each of those gets at most 2Q + M/wi + M,
// where M is the longest job and all weights are 1. Their charges in other groups only delay them
// here. So s t <= s M + n (2Q + 2M).
func shardBound(w *simulation, holders, slots int, longest time.Duration) time.Duration {
	each := 2*time.Duration(w.cfg.Quantum)*time.Microsecond + 2*longest
	return longest + time.Duration(holders-1)*each/time.Duration(slots)
}

// endless is the run time of a poison tenant's job, which outlasts every simulation.
const endless = 1000 * time.Hour

// poison floods the cell with two endless jobs for each slot.
func (w *simulation) poison(shuffleShard uint64) {
	w.tenant(tenancy.TenantPolicy{
		Tenant: "poison", Weight: cell.WeightDefault, Groups: shuffleShard,
	})
	for range 2 * w.slots() {
		j := &job{run: endless}
		j.Lane, j.Cost = cell.Lane{Tenant: "poison", Class: cell.ClassBatch}, 1000
		w.add(j)
	}
}

// others adds a tenant with one job at a time for each shard, and optionally a backlogged one.
func (w *simulation) others(t *rapid.T, hands []uint64, crowded bool) map[uint64]*quiet {
	others := map[uint64]*quiet{}
	for i, shuffleShard := range hands {
		q := &quiet{tenantLoad: &tenantLoad{
			policy: tenancy.TenantPolicy{
				Tenant: cell.TenantID(fmt.Sprintf("tenant-%02d", i)), Weight: cell.WeightDefault,
				Groups: shuffleShard,
			},
			declares: honest,
		}}
		q.least = time.Duration(rapid.Int64Range(1000, 4000).Draw(t, "least")) * time.Microsecond
		q.most = 2 * q.least
		w.tenant(q.policy)
		q.ask(w, cell.ClassBatch, 0)
		others[shuffleShard] = q
		if crowded {
			flood := *q.tenantLoad
			flood.policy.Tenant = "flood-" + q.policy.Tenant
			w.tenant(flood.policy)
			for range 2 * w.slots() {
				flood.replace(w, cell.ClassBatch)
			}
		}
	}
	return others
}

// poisonedGroups returns the groups in which the poison tenant has slots.
func (w *simulation) poisonedGroups() uint64 {
	groups := uint64(0)
	for _, r := range w.runs { // order-free: a set
		if r.job.Lane.Tenant == "poison" {
			groups |= r.pool.group.Bit()
		}
	}
	return groups
}

// TestShardsOfTwoOfEight uses shuffle shards of two out of eight groups. A poison tenant fills its
// two groups with endless jobs. Each of the 27 other shards has a flooding tenant and a quiet one,
// which must wait at most its bound. Without groups, the poison tenant takes all workers.
func TestShardsOfTwoOfEight(t *testing.T) {
	const groups = 8
	var hands []uint64
	for a := range groups {
		for b := range a {
			hands = append(hands, 1<<a|1<<b)
		}
	}
	cases(t, 4, func(t *rapid.T) {
		poison := rapid.SampledFrom(hands).Draw(t, "poison")
		slots := rapid.IntRange(1, 3).Draw(t, "slots")
		w := newSimulation(t, quickConfig(), rapid.Uint64().Draw(t, "seed"))
		for g := range groups {
			w.groupPool(cell.WorkerGroup(g+1), slots, "op")
		}
		w.poison(poison)
		w.runFor(time.Millisecond)
		others := w.others(t, without(hands, poison), true)
		w.runFor(3 * time.Second)
		if got := w.poisonedGroups(); got != poison || w.books["poison"].held != int64(2*slots) {
			t.Fatalf("the poison tenant holds %d slots in groups %s",
				w.books["poison"].held, cell.FormatWorkerGroups(got))
		}
		longest := time.Duration(0)
		for _, q := range others { // order-free: the longest
			longest = max(longest, q.most)
		}
		// each group is in seven shards of two tenants each
		bound := shardBound(w, 2*(groups-1), slots, longest)
		for shuffleShard, q := range others { // order-free: each for itself
			if bits.OnesCount64(shuffleShard&^poison) == 0 || q.served == 0 || q.waited > bound {
				t.Fatalf("the tenant of groups %s waited up to %v of at most %v, for %d jobs",
					cell.FormatWorkerGroups(shuffleShard), q.waited, bound, q.served)
			}
		}

		w = newSimulation(t, quickConfig(), 1)
		w.pool(groups*slots, "op")
		w.poison(0)
		w.runFor(time.Millisecond)
		lost := w.others(t, []uint64{0}, false)
		w.runFor(time.Second)
		if w.books["poison"].held != w.slots() || lost[0].served != 0 {
			t.Fatalf("without groups the poison tenant holds %d of %d slots, "+
				"and %d jobs of another have run",
				w.books["poison"].held, w.slots(), lost[0].served)
		}
	})
}

func without(hands []uint64, shuffleShard uint64) []uint64 {
	var rest []uint64
	for _, h := range hands {
		if h != shuffleShard {
			rest = append(rest, h)
		}
	}
	return rest
}

// TestPoisonStaysInItsShard uses random shuffle shards and one poison tenant, whose jobs must
// stay in its shard. A tenant with an unaffected group is served within that group's bound. When
// the poison tenant's shard changes, its backlog goes only to the new groups.
func TestPoisonStaysInItsShard(t *testing.T) {
	cases(t, 15, func(t *rapid.T) {
		w := newSimulation(t, quickConfig(), rapid.Uint64().Draw(t, "seed"))
		groups := rapid.IntRange(2, 10).Draw(t, "groups")
		slots := map[cell.WorkerGroup]int{}
		for g := range cell.WorkerGroup(groups) {
			slots[g+1] = rapid.IntRange(1, 3).Draw(t, "slots")
			w.groupPool(g+1, slots[g+1], "op")
		}
		assignShards := func() uint64 {
			return rapid.Uint64Range(1, 1<<groups-1).Draw(t, "hand")
		}
		poison := assignShards()
		w.poison(poison)
		w.runFor(time.Millisecond)
		hands := map[uint64]bool{}
		for range rapid.IntRange(1, 8).Draw(t, "tenants") {
			if shuffleShard := assignShards(); shuffleShard&^poison != 0 {
				hands[shuffleShard] = true
			}
		}
		var list []uint64
		for shuffleShard := range uint64(1) << groups {
			if hands[shuffleShard] {
				list = append(list, shuffleShard)
			}
		}
		crowded := rapid.Bool().Draw(t, "crowded")
		others := w.others(t, list, crowded)
		w.runFor(time.Second)
		longest := time.Duration(0)
		for _, q := range others { // order-free: the longest
			longest = max(longest, q.most)
		}
		for shuffleShard, q := range others { // order-free: each for itself
			bound := time.Duration(1<<63 - 1)
			for _, g := range cell.WorkerGroups(shuffleShard &^ poison) {
				holders := 0
				for _, h := range list {
					if g.In(h) {
						holders++
						if crowded {
							holders++
						}
					}
				}
				bound = min(bound, shardBound(w, holders, slots[g], longest))
			}
			if q.served == 0 || q.waited > bound {
				t.Fatalf("the tenant of groups %s waited up to %v of at most %v, for %d jobs",
					cell.FormatWorkerGroups(shuffleShard), q.waited, bound, q.served)
			}
		}
		if got := w.poisonedGroups(); got != poison {
			t.Fatalf("the poison tenant has slots in groups %s, not %s",
				cell.FormatWorkerGroups(got), cell.FormatWorkerGroups(poison))
		}
		other := assignShards()
		held := w.books["poison"].held
		w.tenant(tenancy.TenantPolicy{Tenant: "poison", Weight: cell.WeightDefault, Groups: other})
		w.runFor(500 * time.Millisecond)
		// If other tenants are backlogged it may get nothing there, because a new shard does not
		// cancel its debt.
		got := w.poisonedGroups()
		if got&^(poison|other) != 0 || got != poison|other && !crowded && len(list) < 3 {
			t.Fatalf("the poison tenant has slots in groups %s, after it held %s and %s",
				cell.FormatWorkerGroups(got),
				cell.FormatWorkerGroups(poison), cell.FormatWorkerGroups(other))
		}
		if free := other &^ poison; free == 0 && w.books["poison"].held != held {
			t.Fatalf("the poison tenant held %d slots, and holds %d without a new group",
				held, w.books["poison"].held)
		}
	})
}
