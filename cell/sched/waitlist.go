package sched

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/tree"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// waitlists orders the queues that wait for a shared budget.
type waitlists struct {
	*core
	rotations *rotations
	budgets   *budgetMeters
	gates     *gatekeeper
	stats     *waitStats
	order     *jobOrder
	ranks     *ranker

	// retired holds changed or deleted budgets. Each call returns some of their queues to the slot
	// order.
	retired []*localBudget

	ready [2]uint64    // by class, the offer sets in which a waitlisted job could start
	wake  cell.Instant // when ready may next change on its own; 0 for never
	moves int          // queues that this call may still move into or out of waitlists
	again cell.Instant // when to resume work that ran out of moves

	turn waitlistTurn // set while a job is being granted from a waitlist

	from    int            // index of the budget whose waitlist is tried first
	streaks [OffersMax]int // consecutive grants from waitlists, by offer set
}

// waitlist holds the tenants whose slot turn came while a budget was exhausted. It has its own
// tree, built from the tenants' weights and organizations and the budget's reservations. Both
// classes of a tenant share one member.
type waitlist struct {
	tree *tree.Tree[*member] // nil until the first tenant joins
	open drr.Sets
	// queues counts the waitlisted queues. runnable counts, by class, those that each offer set can
	// run.
	queues   int
	runnable [2][OffersMax]int32
	sets     [2]uint64

	// Totals over the waitlisted tenants, for the control plane.
	tenants, reserved int64
	weight            cell.Weight
	parents           map[cell.OrganizationID]parent
}

// parent counts an organization's tenants in a waitlist, and remembers the weight that was added to
// the total.
type parent struct {
	tenants int
	weight  cell.Weight
}

// allMembers is the rotation of the whole waitlist. Each other rotation (see waitlistSet) holds the
// members that one offer set can run in one class.
const allMembers drr.SetID = 2 * OffersMax

func waitlistSet(class int, set drr.SetID) drr.SetID { return drr.SetID(class)*OffersMax + set }

// member is a tenant in a waitlist.
type member struct {
	node   *tree.Lane[*member]
	claims []*claim // its waitlisted queues
	// lead is how many more units its interactive jobs have recently received than its batch jobs.
	lead int64
	// skipped is set while it is in budgetHeadroom.skipped.
	skipped bool
	// The member's contribution to the waitlist's totals.
	parent   cell.OrganizationID
	weight   cell.Weight
	reserved int64
}

// queueState is the state of a queue that uses a budget.
type queueState uint8

const (
	inSlotOrder queueState = iota // waiting for a slot turn
	inWaitlist                    // waiting for its budget
	gathering                     // all its budgets keep its units free
	tooWide                       // its next job takes more than a budget's whole limit
)

// claim is the budget state of one queue.
type claim struct {
	queue      *queue
	budget     *localBudget
	attributed attribution // indexes the budget's claims
	at         int         // index in that list
	state      queueState

	// The remaining fields apply only while the queue is out of the slot order.
	member *member
	sets   uint64    // offer sets whose workers may start it
	tier   tree.Tier // the tier of its slot turn
	// exempt is set if it got that turn although its rank was refused.
	exempt bool
	// asked is when the tenant's own worker last polled for it, or 0 if the cell's workers did.
	asked cell.Instant
	// passed lists the budgets in whose waitlists it has already had its turn.
	passed []*localBudget
	// overtaken is set if other jobs used up the pace while it waited for a slot. It need not wait
	// for the pace again.
	overtaken bool
}

// aside reports whether the queue has left the slot order to wait for a budget.
func (q *queue) aside() bool { return q.claim != nil && q.claim.state != inSlotOrder }

func (c *claim) class() int { return c.queue.lane.class.Index() }
func (c *claim) job() *job  { return c.queue.top.head() }

// registerClaim registers a queue with b and removes it from any other budget. The queue must not
// be in a waitlist.
func (wl *waitlists) registerClaim(q *queue, b *localBudget) *claim {
	if q.claim == nil {
		q.claim = &claim{queue: q}
	}
	c := q.claim
	if c.budget != b {
		c.unlist()
		c.list(b, b.attribution(wl.now))
		wl.stats.noteQueue(q)
	}
	return c
}

func (c *claim) list(b *localBudget, attributed attribution) {
	c.budget, c.attributed = b, attributed
	c.at = len(b.claims[c.attributed])
	b.claims[c.attributed] = append(b.claims[c.attributed], c)
	b.jobs += int64(c.queue.size)
}

func (c *claim) unlist() {
	if c.budget == nil {
		return
	}
	moved := swapRemove(&c.budget.claims[c.attributed], c.at)
	moved.at = c.at
	c.budget.jobs -= int64(c.queue.size)
	c.budget = nil
}

// dropClaim ends a queue's use of a budget.
func (wl *waitlists) dropClaim(q *queue) {
	wl.sendBack(q)
	q.claim.unlist()
	q.claim = nil
	wl.stats.noteQueue(q)
}

// setAside takes a queue with a runnable top out of the slot order, or out of another waitlist.
func (wl *waitlists) setAside(q *queue, b *localBudget, to queueState) *claim {
	offered := !q.aside()
	if !offered {
		wl.leave(q.claim, false)
	}

	c := wl.registerClaim(q, b)
	c.state = to
	if offered {
		wl.ranks.offer(q, false)
	}
	if to == inWaitlist {
		wl.joinWaitlist(c)
	}
	wl.budgets.noteClaim(b, c)
	return c
}

// sendBack returns a queue to the slot order, unless it is already there.
func (wl *waitlists) sendBack(q *queue) {
	if q.aside() {
		wl.reset(q.claim, false)
		wl.ranks.offer(q, true)
	}
}

// sendAllBack calls sendBack for all of a tenant's queues. It must precede any change in which
// workers may run them.
func (wl *waitlists) sendAllBack(t *tenant) {
	if t == nil || (!wl.budgets.on() && len(wl.retired) == 0) {
		return
	}
	wl.eachQueue(t, wl.sendBack)
}

// reset forgets a queue's slot turn. The caller offers the queue again if it has a top.
func (wl *waitlists) reset(c *claim, keepPlace bool) {
	wl.leave(c, keepPlace)
	*c = claim{queue: c.queue, budget: c.budget, attributed: c.attributed, at: c.at, passed: c.passed[:0]}
}

// leave ends a claim's current state. With keepPlace, its tenant stays in the waitlist's rotation,
// so that it does not lose its weighted rounds while it gets its next slot turn.
func (wl *waitlists) leave(c *claim, keepPlace bool) {
	switch c.state {
	case inWaitlist:
		c.budget.waitlist.remove(c, keepPlace)
		if c.budget.first == c {
			c.budget.first, c.budget.firstUnits, c.budget.firstLoan = nil, 0, loan{}
		}
	case gathering:
		for _, b := range c.passed {
			if b.gatherer == c {
				b.gatherer, b.gathererLoan = nil, loan{}
			}
		}
	case inSlotOrder, tooWide:
	}
	c.state = inSlotOrder
}

// joinWaitlist adds a claim to its budget's waitlist.
func (wl *waitlists) joinWaitlist(c *claim) {
	list := &c.budget.waitlist
	st := wl.memberOf(c.budget, c.queue.lane.owner)
	c.member, st.claims = st, append(st.claims, c)
	if len(st.claims) == 1 {
		list.count(st, 1)
	}

	list.queues++
	list.activate(st, allMembers)
	for sets := c.sets; sets != 0; sets &= sets - 1 {
		set := first(sets)
		list.runnable[c.class()][set]++
		list.sets[c.class()] |= 1 << set
		list.activate(st, waitlistSet(c.class(), set))
	}
}

func (list *waitlist) activate(st *member, set drr.SetID) {
	if !list.open.Has(set) {
		list.open.Add(set)
		must(list.tree.OpenSet(set))
	}
	list.tree.Activate(st.node, set)
}

// remove undoes joinWaitlist.
func (list *waitlist) remove(c *claim, keepPlace bool) {
	st, class := c.member, c.class()
	at := slices.Index(st.claims, c)
	c.member, st.claims = nil, slices.Delete(st.claims, at, at+1)
	list.queues--
	still := uint64(0)
	for _, o := range st.claims {
		if o.class() == class {
			still |= o.sets
		}
	}

	for sets := c.sets; sets != 0; sets &= sets - 1 {
		set := first(sets)
		list.runnable[class][set]--
		if list.runnable[class][set] == 0 {
			list.sets[class] &^= 1 << set
		}
		if still>>set&1 == 0 {
			list.tree.Deactivate(st.node, waitlistSet(class, set))
		}
	}

	if len(st.claims) == 0 {
		list.count(st, -1)
		if !keepPlace {
			list.tree.Deactivate(st.node, allMembers)
		}
	}
}

// count adds a member to the waitlist's totals, or removes it if by is -1.
func (list *waitlist) count(st *member, by int) {
	list.tenants += int64(by)
	list.reserved += int64(by) * st.reserved
	if st.parent == "" {
		list.weight += cell.Weight(by) * st.weight
		return
	}

	p := list.parents[st.parent]
	list.weight -= p.weight
	p = (parent{p.tenants + by, st.weight})
	if p.tenants == 0 {
		delete(list.parents, st.parent)
		return
	}

	list.parents[st.parent] = p
	list.weight += p.weight
}

// memberOf returns a tenant's waitlist member. It refreshes the member's policy unless the member
// has claims, which is safe because a policy change first sends the tenant's queues back.
func (wl *waitlists) memberOf(b *localBudget, t *tenant) *member {
	list := &b.waitlist
	if list.tree == nil {
		cfg := wl.cfg.tree()
		cfg.Rounds, cfg.Burst[0] = drr.RoundsMin, min(max(time.Second, b.Limit.Per/10), tree.BurstMax)
		var err error
		list.tree, err = tree.New[*member](cfg)
		must(err)
		list.parents = map[cell.OrganizationID]parent{}
		list.open.Add(allMembers)
		must(list.tree.OpenSet(allMembers))
	}

	list.tree.Advance(wl.now)
	n := list.tree.Tenant(t.node.ID())
	if n != nil && len(n.Lane(cell.ClassInteractive).Value.claims) > 0 {
		return n.Lane(cell.ClassInteractive).Value
	}

	p := tenancy.TenantPolicy{
		Tenant: t.node.ID(), Organization: t.node.Organization(), Weight: t.node.Weight(), Epoch: 1,
	}
	reserved := b.Reservations.Of(string(p.Tenant))
	if reserved > 0 && !b.keeps() { // kept units bypass the waitlist
		p.Reservation[0] = b.rate(reserved)
	}

	weight := p.Weight
	if o, ok := wl.tree.Organization(p.Organization); ok {
		weight = o.Weight
		list.setParent(o)
	}

	if n == nil || n.Policy() != p {
		var err error
		n, err = list.tree.SetTenant(p, func(cell.Class) *member { return nil })
		must(err)
	}

	node := n.Lane(cell.ClassInteractive)
	if node.Value == nil {
		node.Value = &member{node: node}
	}

	st := node.Value
	st.parent, st.weight, st.reserved = p.Organization, weight, reserved
	return st
}

// setParent copies an organization's weight to the waitlist. Its reservations are not copied,
// because they are in slots and not in units.
func (list *waitlist) setParent(o tenancy.OrganizationPolicy) {
	p := tenancy.OrganizationPolicy{Organization: o.Organization, Weight: o.Weight, Epoch: 1}
	if old, ok := list.tree.Organization(p.Organization); !ok || old != p {
		must(list.tree.SetOrganization(p))
	}
}

// rate converts units of the limit to the waitlist's cost per second.
func (b *localBudget) rate(units int64) cell.Rate {
	perSecond := float64(units) * cell.Unit
	if b.Limit.Per > 0 {
		perSecond /= b.Limit.Per.Seconds() * float64(b.scale())
	}
	return cell.Rate(max(1, min(perSecond, float64(cell.RateMax)/cell.BudgetEntriesMax)))
}

// best returns the member's next claim among those that fit, or nil. The two classes alternate by
// units, and the lane's order applies within a class.
func (m *member) best(fits func(*claim) bool) *claim {
	var of [2]*claim
	for _, c := range m.claims {
		if i := c.class(); fits(c) && (of[i] == nil || c.job().before(of[i].job())) {
			of[i] = c
		}
	}
	if of[0] == nil || (of[1] != nil && m.lead > 0) {
		return of[1]
	}
	return of[0]
}

// served counts units for one of the member's classes. A class saves up at most one job's units.
func (m *member) served(class int, units int64) {
	if class == 0 {
		m.lead = min(m.lead+units, units)
	} else {
		m.lead = max(m.lead-units, -units)
	}
}

// chargeWaitlist charges a job's tenant in a budget's waitlist.
func (wl *waitlists) chargeWaitlist(
	b *localBudget, j *job, from waitlistTurn, cost cell.Cost,
) (*member, tree.Tier) {
	if b == from.budget {
		b.waitlist.tree.Charge(from.pick, allMembers, cost)
		return from.pick.Lane.Value, from.pick.Tier
	}

	owner := j.owner
	if wl.fifoTenant != nil {
		owner = wl.fifoTenant
	}

	st := wl.memberOf(b, owner)
	b.waitlist.tree.Settle(st.node, allMembers, tree.TierShared, cost)
	return st, tree.TierShared
}

// drain sends back some of the queues that use retired budgets.
func (wl *waitlists) drain() {
	for ; wl.work.attributed > 0 && len(wl.retired) > 0; wl.work.attributed-- {
		if c := wl.retired[0].claimWithout(attributions); c != nil {
			wl.dropClaim(c.queue)
		} else {
			wl.retired = slices.Delete(wl.retired, 0, 1)
		}
	}
}

// claimWithout returns a claim that has any attribution but the given one, or nil.
func (b *localBudget) claimWithout(excluded attribution) *claim {
	for a := range attributions {
		if a != excluded && len(b.claims[a]) > 0 {
			return b.claims[a][0]
		}
	}
	return nil
}

// attributeWaits brings the attribution of some of a budget's queues up to date.
func (wl *waitlists) attributeWaits(b *localBudget) {
	for due := b.attribution(wl.now); wl.work.attributed > 0; wl.work.attributed-- {
		c := b.claimWithout(due)
		if c == nil {
			return
		}

		c.unlist()
		c.list(b, due)
		wl.stats.noteQueue(c.queue)
	}
}
