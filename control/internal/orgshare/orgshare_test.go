package orgshare

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/tree"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

func never(cell.ID) bool { return false }

func cellIDs(n int) (ids []cell.ID) {
	for i := range n {
		ids = append(ids, cell.ID(fmt.Sprint("cell-", i)))
	}
	return ids
}

// Whichever messages are lost and wherever tenants move, the shares that cells enforce never add up
// to more than the organization has.
func TestSharesInForceStayWithinTheTotal(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		policy := tenancy.OrganizationPolicy{
			Limit: 8e6, Reservation: [2]cell.Rate{2e6, 0}, Epoch: 1,
		}
		all, amount := cellIDs(4), rapid.Int64Range(0, 9e6)
		members, x := all[:1], &Divider{}
		d, known := First(policy, members), map[cell.ID]tenancy.OrganizationPolicy{}
		for range 60 {
			switch rapid.IntRange(0, 9).Draw(t, "event") {
			case 0:
				members = slices.DeleteFunc(slices.Clone(all),
					func(cell.ID) bool { return rapid.Bool().Draw(t, "leaves") })
			case 1:
				x = &Divider{} // a new leader
			}
			uses := map[cell.ID]tenancy.OrganizationUse{}
			for _, id := range all {
				if rapid.IntRange(0, 3).Draw(t, "delivery") > 0 {
					known[id] = d.PolicyIn(policy, id)
				}
				if known[id].Epoch == policy.Epoch && rapid.IntRange(0, 3).Draw(t, "report") > 0 {
					wanted := cell.Rate(amount.Draw(t, "wanted"))
					uses[id] = tenancy.OrganizationUse{
						Wanted: tenancy.OrganizationShare{
							Limit: wanted, Reservation: [2]cell.Rate{wanted},
						},
					}
				}
			}
			var limit, reserved cell.Rate
			for _, p := range known {
				l, r := p.Enforced()
				limit, reserved = limit+l-1, reserved+r[0]
				if l == 0 {
					t.Fatalf("%+v is unlimited", p)
				}
			}
			if limit > policy.Limit || reserved > policy.Reservation[0] {
				t.Fatalf("cells enforce %v and %v: %+v", limit, reserved, known)
			}
			next := x.Divide(d, Input{Policy: policy, Members: members, Uses: uses, Gone: never})
			if next != d {
				d, policy.Epoch = next, policy.Epoch+1
			}
			if d == nil { // every cell has given up its share
				return
			}
			if !d.Valid() {
				t.Fatalf("invalid: %+v", d)
			}
		}
	})
}

// Running jobs cannot be stopped, so the other cells get only what they leave.
func TestOverrunIsWithheldFromOtherCells(t *testing.T) {
	policy, cells := tenancy.OrganizationPolicy{Limit: 4e6}, cellIDs(2)
	d, x, all := First(policy, cells), &Divider{}, tenancy.OrganizationShare{Limit: 4e6}
	for range 3 {
		d = x.Divide(d, Input{
			Policy: policy, Members: cells, Gone: never, Uses: map[cell.ID]tenancy.OrganizationUse{
				cells[0]: {Overrun: 3e6, Wanted: all}, cells[1]: {Wanted: all},
			},
		})
	}
	if running, other := d.Parts[0].Share[0], d.Parts[1].Share[0]; running != 3e6 || other != 1e6 {
		t.Errorf("the cell with long jobs has %d and the other %d", running, other)
	}
}

func TestPolicyChangesApplyAtOnce(t *testing.T) {
	cells := cellIDs(2)
	d := First(tenancy.OrganizationPolicy{Limit: 8e6}, cells)
	got := d.PolicyIn(tenancy.OrganizationPolicy{Limit: 2e6, Reservation: [2]cell.Rate{0, 1e6}},
		cells[0])
	want := (tenancy.OrganizationShare{Limit: 1e6, Reservation: [2]cell.Rate{0, 5e5}})
	if got.Share != want {
		t.Errorf("got %+v, want %+v", got.Share, want)
	}
	raised := tenancy.OrganizationPolicy{Limit: 16e6}
	if got := First(tenancy.OrganizationPolicy{Limit: 8e6}, cells[:1]).PolicyIn(raised,
		cells[0]); got != raised {
		t.Errorf("the only cell has %+v", got)
	}
}

func TestReservationFollowsDemandAboveTheTenantsOwn(t *testing.T) {
	policy, cells := tenancy.OrganizationPolicy{Reservation: [2]cell.Rate{10e6}}, cellIDs(2)
	d, x := First(policy, cells), &Divider{}
	for range 3 {
		d = x.Divide(d, Input{
			Policy: policy, Members: cells, Gone: never, Uses: map[cell.ID]tenancy.OrganizationUse{
				cells[0]: {Reserved: [2]cell.Rate{3e6}},
				cells[1]: {Wanted: tenancy.OrganizationShare{Reservation: [2]cell.Rate{50e6}}},
			},
		})
	}
	if idle, busy := d.Parts[0].Share[1], d.Parts[1].Share[1]; idle != 3e6 || busy != 7e6 {
		t.Errorf("the idle cell has %d and the busy one %d", idle, busy)
	}
}

// simCell runs one tenant of the organization on the real scheduling tree, with unlimited workers.
type simCell struct {
	id      cell.ID
	tree    *tree.Tree[int]
	lane    *tree.Lane[int]
	epoch   cell.Epoch
	busy    bool
	charged float64 // in cost units
}

const simTick = 50 * time.Millisecond

func (c *simCell) receive(t *testing.T, p tenancy.OrganizationPolicy) {
	t.Helper()
	if err := c.tree.SetOrganization(p); err != nil {
		t.Fatal(err)
	}
	c.epoch = p.Epoch
}

func newSimCell(t *testing.T, id cell.ID, p tenancy.OrganizationPolicy, now cell.Instant) *simCell {
	t.Helper()
	c := &simCell{id: id}
	var err error
	if c.tree, err = tree.New[int](tree.DefaultConfig()); err != nil {
		t.Fatal(err)
	}
	c.tree.Advance(now)
	if err := c.tree.OpenSet(0); err != nil {
		t.Fatal(err)
	}
	c.receive(t, p)
	n, err := c.tree.SetTenant(tenancy.TenantPolicy{
		Tenant: "t", Organization: p.Organization, Weight: cell.WeightDefault, Epoch: 1,
	}, func(cell.Class) int { return 0 })
	if err != nil {
		t.Fatal(err)
	}
	c.lane = n.Lane(cell.ClassBatch)
	return c
}

func (c *simCell) setBusy(busy bool) {
	c.busy = busy
	if busy {
		c.tree.Activate(c.lane, 0)
	} else {
		c.tree.Deactivate(c.lane, 0)
	}
}

func (c *simCell) run(now cell.Instant, r *rand.Rand) {
	c.tree.Advance(now)
	for {
		pick, ok := c.tree.Next(now, cell.ClassBatch, 0)
		if !ok {
			return
		}
		// Jobs take 0.5 s on average, and that is their estimate.
		cost := r.ExpFloat64() / 2
		c.tree.Charge(pick, 0, cell.Unit/2)
		c.tree.Settle(c.lane, 0, pick.Tier, cell.Cost((cost-0.5)*cell.Unit))
		c.charged += cost
	}
}

// simulate runs an organization whose backlog jumps to a random half of its cells every minute. The
// control plane gets a new leader every 97 s, and with partitions one cell is cut off for 20 s of
// every 150. It returns the cumulative cost at each second.
func simulate(
	t *testing.T, n int, policy tenancy.OrganizationPolicy, partitions bool,
) (sums []float64) {
	t.Helper()
	r, ids, now := rand.New(rand.NewPCG(uint64(n), 1)), cellIDs(n), cell.Instant(time.Hour)
	d, x := First(policy, ids), &Divider{}
	var cells []*simCell
	for _, id := range ids {
		cells = append(cells, newSimCell(t, id, d.PolicyIn(policy, id), now))
	}
	for at := time.Duration(0); at < 20*time.Minute; at, now = at+simTick, now.Add(simTick) {
		if at%time.Minute == 0 {
			for rank, i := range r.Perm(n) {
				cells[i].setBusy(rank < n/2)
			}
		}
		sum, uses := 0.0, map[cell.ID]tenancy.OrganizationUse{}
		for i, c := range cells {
			c.run(now, r)
			sum += c.charged
			period := 150 * time.Second
			switch {
			case partitions && at%period > 130*time.Second && int(at/period)%n == i:
			case c.epoch != policy.Epoch:
				c.receive(t, d.PolicyIn(policy, c.id))
			case c.busy:
				uses[c.id] = c.tree.OrganizationUse(policy.Organization, now, 1000)
			default:
				uses[c.id] = c.tree.OrganizationUse(policy.Organization, now, 0)
			}
		}
		if at%time.Second == 0 {
			sums = append(sums, sum)
		}
		if at%(97*time.Second) < 3*time.Second { // an election
			x = &Divider{}
		} else if phase := at % (1200 * time.Millisecond); phase == 0 ||
			phase == 200*time.Millisecond {
			next := x.Divide(d, Input{Policy: policy, Members: ids, Uses: uses, Gone: never})
			if next != d {
				d, policy.Epoch = next, policy.Epoch+1
			}
		}
	}
	return sums
}

// A limit allows a burst of 10 s in one cell, and the same in all cells together. Each cell may
// also be one job ahead.
func TestLimitHoldsAcrossCells(t *testing.T) {
	const limit, burst, jobMax = 20, 10, 3
	policy := tenancy.OrganizationPolicy{
		Organization: "o", Weight: cell.WeightDefault, Limit: limit * cell.Unit, Epoch: 1,
	}
	for _, n := range testenv.Size([]int{4}, []int{2, 4, 8}) {
		for _, partitions := range []bool{false, true} {
			sums := simulate(t, n, policy, partitions)
			excess, lowest := 0.0, 0.0 // the most that any period used above the limit
			for second, sum := range sums {
				ahead := sum - float64(second*limit)
				excess, lowest = max(excess, ahead-lowest), min(lowest, ahead)
			}
			used := (sums[len(sums)-1] - sums[60]) / float64(len(sums)-61) / limit
			t.Logf("%d cells, partitions %v: %.1f %% used, largest burst %.1f s", n, partitions,
				100*used, excess/limit)
			if used < 0.9 || used > 1 || excess > float64(limit*burst+n*jobMax) {
				t.Errorf("%d cells: the limit is underused or exceeded", n)
			}
		}
	}
}
