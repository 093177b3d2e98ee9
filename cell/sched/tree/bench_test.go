package tree_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/tree"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// forest builds a tree of depth 3 with n backlogged tenants, ten per organization. Half have a
// reservation, a quarter a limit, and an eighth credit. They are shuffled and run, so that the
// tree's order is unrelated to the memory layout.
func forest(tb testing.TB, n int) (*tree.Tree[int], *dispatcher) {
	tb.Helper()
	tr := treeWithTenants(tb, n)
	lanes := make([]*tree.Lane[int], n)
	for i := range lanes {
		lanes[i] = tr.Tenant(tenantID(i)).Lane(cell.ClassBatch)
	}
	rng := rand.New(rand.NewPCG(1, uint64(n)))
	rng.Shuffle(n, func(i, j int) { lanes[i], lanes[j] = lanes[j], lanes[i] })
	for _, l := range lanes {
		tr.Activate(l, 0)
	}
	c := &dispatcher{now: 1e18, rng: rng, step: int64(22e8) / int64(n)}
	for range 2 * n {
		c.dispatch(tb, tr, false)
	}
	return tr, c
}

func tenantID(i int) cell.TenantID { return cell.TenantID(fmt.Sprintf("tenant-%07d", i)) }

func treeWithTenants(tb testing.TB, n int) *tree.Tree[int] {
	tb.Helper()
	cfg := tree.DefaultConfig()
	cfg.LanesMax = 4 << 20
	cfg.OrganizationsMax = max(1, n)
	tr, err := tree.New[int](cfg)
	if err != nil {
		tb.Fatal(err)
	}
	tr.Advance(1e18)
	if err := tr.OpenSet(0); err != nil {
		tb.Fatal(err)
	}
	for i := range (n + 9) / 10 {
		p := tenancy.OrganizationPolicy{
			Organization: cell.OrganizationID(fmt.Sprintf("organization-%06d", i)),
			Weight:       1000, Epoch: 1,
		}
		if i%4 == 0 {
			p.Limit = 1e9
		}
		if err := tr.SetOrganization(p); err != nil {
			tb.Fatal(err)
		}
	}
	for i := range n {
		p := tenancy.TenantPolicy{
			Tenant:       tenantID(i),
			Organization: cell.OrganizationID(fmt.Sprintf("organization-%06d", i/10)),
			Weight:       cell.Weight(1000 * (1 + i%4)), Epoch: 1,
		}
		if i%2 == 0 {
			p.Reservation[1] = 5_000 // half of the capacity
		}
		if i%4 == 1 {
			p.Limit = 3_000 // less than its share
		}
		if i%8 == 2 {
			p.Credit = tenancy.Credit{Max: 1e9, Refill: 100, Extra: 1_000}
		}
		if _, err := tr.SetTenant(p, func(cell.Class) int { return i }); err != nil {
			tb.Fatal(err)
		}
	}
	return tr
}

// dispatcher dispatches on a virtual clock.
type dispatcher struct {
	now     cell.Instant
	rng     *rand.Rand
	step    int64
	touched int
	tiers   [5]int
}

// dispatch grants one job; when the lane's last it is, it gets the next at once.
func (c *dispatcher) dispatch(tb testing.TB, tr *tree.Tree[int], last bool) {
	c.now += cell.Instant(c.step)
	p, ok := tr.Next(c.now, cell.ClassBatch, 0)
	if !ok {
		return // all tenants are at their limits
	}
	c.tiers[p.Tier]++
	tr.Charge(p, 0, cell.Cost(1000+c.rng.Int64N(20_000)))
	c.touched = max(c.touched, tr.Touched())
	if last {
		tr.Deactivate(p.Lane, 0)
		tr.Activate(p.Lane, 0)
	}
}

func BenchmarkDispatch(b *testing.B) {
	for _, n := range []int{1, 10, 100, 1_000, 10_000, 100_000, 1_000_000} {
		for _, last := range []bool{false, true} {
			b.Run(fmt.Sprintf("tenants=%d/last=%t", n, last), func(b *testing.B) {
				tr, c := forest(b, n)
				c.touched, c.tiers = 0, [5]int{}
				b.ReportAllocs()
				b.ResetTimer()
				for b.Loop() {
					c.dispatch(b, tr, last)
				}
				b.ReportMetric(float64(c.touched), "touched-max")
				sum := float64(c.tiers[1] + c.tiers[2] + c.tiers[3] + c.tiers[4])
				for _, tier := range []tree.Tier{
					tree.TierReserved, tree.TierCredit, tree.TierShared,
				} {
					b.ReportMetric(math.Round(100*float64(c.tiers[tier])/sum), tier.String()+"-%")
				}
			})
		}
	}
}

// BenchmarkIdle reports the memory of a tenant: one that never had a job, and one that has had some
// in both classes.
func BenchmarkIdle(b *testing.B) {
	const n = 100_000
	for b.Loop() {
		cfg := tree.DefaultConfig()
		tr, err := tree.New[*int](cfg)
		if err != nil {
			b.Fatal(err)
		}
		if err := tr.OpenSet(0); err != nil {
			b.Fatal(err)
		}
		ids := make([]cell.TenantID, n)
		for i := range ids {
			ids[i] = tenantID(i)
		}
		withIDs := testenv.LiveHeap()
		for _, id := range ids {
			_, err := tr.SetTenant(tenancy.TenantPolicy{Tenant: id, Weight: 1000, Epoch: 1},
				func(cell.Class) *int { return nil })
			if err != nil {
				b.Fatal(err)
			}
		}
		fresh := testenv.LiveHeap()
		for _, id := range ids {
			for _, class := range cell.Classes() {
				l := tr.Tenant(id).Lane(class)
				tr.Activate(l, 0)
				tr.Deactivate(l, 0)
			}
		}
		used := testenv.LiveHeap()
		b.ReportMetric(float64(fresh-withIDs)/n, "B/fresh")
		b.ReportMetric(float64(used-withIDs)/n, "B/used")
		runtime.KeepAlive(tr)
	}
}
