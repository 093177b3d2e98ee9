package sched

import (
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sched/tree"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// tenant is the state of a tenant that has jobs, leases, recent starts, estimates or a suspended
// lane. Other tenants exist only in the tree. Most tenants are idle at any moment, so the struct is
// kept small.
type tenant struct {
	node      *tree.Tenant[*tenant]
	lanes     [2]*lane        // by cell.Class.Index; nil if empty
	keys      map[string]*key // keys of its waiting and leased jobs
	caps      *caps           // nil if it has none
	estimates []estimate      // most recently observed first
	jobs      int32           // waiting or leased
	waiting   int32           // its part of core.waiting
	leases    int32           // leases, the tenant's own workers' included
	large     bool            // see updateLarge
	loans     headroom.Loans
	loads     loadParts
	holder    *holder // nil while it has no lease
}

// tenantOf returns a tenant's state, or nil if it has none.
func (co *core) tenantOf(id cell.TenantID) *tenant {
	if node := co.tree.Tenant(id); node != nil {
		return node.Lane(cell.ClassInteractive).Value
	}
	return nil
}

// tenant returns a tenant's state, creating it if needed. It returns nil if SetTenant was never
// called for id.
func (co *core) tenant(id cell.TenantID) *tenant {
	node := co.tree.Tenant(id)
	if node == nil {
		return nil
	}
	if t := node.Lane(cell.ClassInteractive).Value; t != nil {
		return t
	}
	return co.newTenant(node)
}

func (co *core) newTenant(node *tree.Tenant[*tenant]) *tenant {
	t := co.spareTenants.get()
	t.node = node
	for _, c := range cell.Classes() {
		node.Lane(c).Value = t
	}
	t.applyCaps(node.Policy())
	return t
}

// forgetTenant frees a tenant's state if nothing in it is needed. A tenant that is kept only for
// its recent starts is freed on a later call.
func (co *core) forgetTenant(t *tenant) {
	if t.jobs > 0 || len(t.estimates) > 0 || t.caps.counts(co.now) {
		return
	}
	for _, c := range cell.Classes() {
		t.node.Lane(c).Value = nil
	}
	*t = tenant{}
	co.spareTenants.put(t)
}

// applyCaps copies the caps from a policy.
func (t *tenant) applyCaps(p tenancy.TenantPolicy) {
	switch {
	case p.RunningMax == 0 && p.Starts == tenancy.StartRate{} && (t.caps == nil || !t.caps.inForce()):
		t.caps = nil
		return
	case t.caps == nil:
		t.caps = &caps{owner: t}
	}
	t.caps.runningMax, t.caps.rate = p.RunningMax, p.Starts
	t.caps.starts.resize(p.Starts.Jobs)
}

// EstimatesMax limits the operations per tenant whose cost is remembered, so that a tenant that
// invents names cannot fill the cell's memory. The least recently observed one is evicted, and its
// jobs are charged their declared cost again.
const EstimatesMax = 64

// estimate holds the observed cost and run time of a tenant's jobs of an operation.
type estimate struct {
	operation cell.Operation
	// packed encodes a cell.Estimate with the sample count in the low byte, because there may be
	// millions of these.
	packed uint64
	runs   runs
}

func (e *estimate) cost() cell.Estimate {
	return cell.Estimate{Mean: cell.Cost(e.packed >> 8), Samples: int64(e.packed & 0xff)}
}

func (e *estimate) setCost(c cell.Estimate) {
	e.packed = uint64(min(max(0, c.Mean), cell.CostMax))<<8 | uint64(min(max(0, c.Samples), 0xff))
}

func (t *tenant) find(op cell.Operation) *estimate {
	for i := range t.estimates {
		if t.estimates[i].operation == op {
			return &t.estimates[i]
		}
	}
	return nil
}

func (t *tenant) estimate(op cell.Operation) cell.Estimate {
	if e := t.find(op); e != nil {
		return e.cost()
	}
	return cell.Estimate{}
}

// learn stores e as the tenant's most recently observed estimate.
func (co *core) learn(t *tenant, name cell.Operation, e cell.Estimate) {
	i := 0
	for i < len(t.estimates) && t.estimates[i].operation != name {
		i++
	}
	var x estimate
	switch known := co.offers.operations[name]; {
	case i < len(t.estimates):
		x = t.estimates[i]
	case known != nil:
		x.operation = known.name // share one string among all tenants
	default:
		// Clone the name so that it does not keep a whole message in memory.
		x.operation = cell.Operation(strings.Clone(string(name)))
	}
	x.setCost(e)
	if i == EstimatesMax {
		i--
	} else if i == len(t.estimates) {
		t.estimates = append(t.estimates, estimate{})
	}
	copy(t.estimates[1:i+1], t.estimates[:i])
	t.estimates[0] = x

	for _, l := range t.lanes {
		if l != nil {
			l.forgetSummaries()
		}
	}
}

// weightless reports whether a tenant or its organization has weight zero.
func (co *core) weightless(t *tenant) bool {
	if id := t.node.Organization(); id != "" {
		if policy, ok := co.tree.Organization(id); ok && policy.Weight == 0 {
			return true
		}
	}
	return t.node.Weight() == 0
}

// reservationInSlots returns a tenant's reservation. It is 0 if cost is not slot time, because a
// reservation is then not a number of slots. It is also 0 for a suspended lane, such as the copy
// that a migration leaves in the source for a day.
func (co *core) reservationInSlots(n *tree.Tenant[*tenant], class int) cell.Rate {
	t := n.Lane(cell.ClassInteractive).Value
	if co.cfg.OverrunMin == 0 || (t != nil && t.suspended(class)) {
		return 0
	}
	return n.Reservation()[class]
}

// unusedReservation returns the part of reservationInSlots that a tenant has not taken.
func (co *core) unusedReservation(n *tree.Tenant[*tenant], class int) cell.Rate {
	r := co.reservationInSlots(n, class)
	if t := n.Lane(cell.ClassInteractive).Value; t != nil && r > 0 {
		r -= cell.Rate(t.taken()[class]) * slotRate
	}
	return max(0, r)
}

// reservedTurn returns the tenant whose turn it is by its own reservation, if it has taken fewer
// slots than it has reserved. It may use those slots for jobs of any rank.
func (co *core) reservedTurn(c cell.Class, set drr.SetID) (tree.Pick[*tenant], bool) {
	pick, ok := co.turns.Reserved(co.now, c, set)
	if !ok || co.cfg.OverrunMin == 0 {
		return pick, ok // cost is not slot time, so a reservation is not in slots
	}
	running := cell.Rate(pick.Lane.Value.taken()[c.Index()])
	return pick, running*slotRate < pick.Lane.Tenant().Policy().Reservation[c.Index()]
}

// nodeOf returns the lane in the tree that the job's turn is charged to.
func (co *core) nodeOf(j *job) *tree.Lane[*tenant] {
	if co.fifoTenant != nil {
		return co.fifoTenant.node.Lane(j.class)
	}
	return j.owner.node.Lane(j.class)
}
