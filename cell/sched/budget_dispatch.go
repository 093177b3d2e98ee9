package sched

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sched/tree"
)

// This file decides which job that uses a budget starts next.
//
//  1. A job takes all units of all its budgets when it starts, and none before.
//  2. If its slot turn comes while a budget is tight, its queue moves from the slot order to that
//     budget's waitlist, and the slot goes to the next job.
//  3. The head of the waitlist takes a free slot as soon as its units fit, and is charged for the
//     slot as usual. One slot turn is worth one job, so its tenant's queues then return to the slot
//     order.
//  4. If a slot cannot run the head's job, other jobs start only if they leave the head's units
//     free.
//  5. A job with several budgets goes through the waitlist of each exhausted one. After its turn in
//     all of them it gathers: they keep its units free until it starts. A budget does that for one
//     job at a time.
//  6. A flood leaves some units of a concurrency budget free; see budget_headroom.go.
//
// The slot order alone would starve a job that needs many units, and would give a tenant one share
// per operation. Taking units first would let a tenant with few slots hoard them.

const (
	// streakMax is the number of consecutive waitlist grants after which a tenant that holds no
	// slot gets its turn. After an outage every waitlisted tenant has a saved slot turn, and
	// together they would take all slots.
	streakMax = 3
	// askedFor is how long a waitlist keeps units for a tenant's own worker that has stopped
	// polling.
	askedFor = 2 * time.Second
)

// waitlistTurn is the claim that a waitlist has picked.
type waitlistTurn struct {
	*claim
	budget *localBudget // nil for a claim that has finished gathering
	pick   tree.Pick[*member]
}

// move reports whether this call may move one more queue. If not, Wake asks for another call.
func (bs *Budgets) move() bool {
	if bs.moves == 0 {
		bs.again = bs.s.now + 1
		return false
	}
	bs.moves--
	return true
}

// gathered returns the units that a budget keeps free for a job other than c's.
func (bs *Budgets) gathered(b *localBudget, c *claim) int64 {
	if b.gatherer == nil || b.gatherer == c {
		return 0
	}
	return b.kept(bs.unitsOf(b.gatherer, b))
}

// kept returns the units to keep free for a job of the given size. It keeps none for a job larger
// than the cell's share, because an unreachable cell may long prevent the control plane from
// raising that share.
func (b *localBudget) kept(units int64) int64 {
	if units > b.meter.Share()-b.meter.Kept() {
		return 0
	}
	return units
}

// capacityAt returns when a budget can supply the given units to c, which may be nil.
func (bs *Budgets) capacityAt(b *localBudget, c *claim, units int64) cell.Instant {
	at := b.meter.Room(units + bs.gathered(b, c))
	if c != nil && c.overtaken {
		return at
	}
	return max(at, b.due())
}

// obstacle returns the first budget that requires a job to go through its waitlist, or nil.
func (bs *Budgets) obstacle(needs *needs, j *job) *need {
	for i, n := range needs.all() {
		b := n.budget
		if n.wide || b.tight(bs.s.now) || bs.capacityAt(b, nil, n.units+b.firstUnits) > bs.s.now ||
			bs.s.intrudes(b, j, n.units) {
			return &needs.list[i]
		}
	}
	return nil
}

// divert moves the queue of a job that has its slot turn to a budget's waitlist, if the job must
// wait there. It reports whether the job must wait, and whether this call had a move left for it.
func (bs *Budgets) divert(j *job, turn claim) (must, moved bool) {
	s := bs.s
	if s.throttles.sharedPause(j) {
		moved = bs.move()
		if moved {
			s.updateTop(j.group.queue) // closes its gate
		}
		return true, moved
	}
	needs := bs.needs(j, s.now)
	n := bs.obstacle(&needs, j)
	if n == nil || !bs.move() {
		return n != nil, false
	}
	q := j.group.queue
	c := bs.registerClaim(q, n.budget)
	c.sets, c.tier, c.exempt, c.asked = turn.sets, turn.tier, turn.exempt, turn.asked
	if wide := widest(&needs); wide != nil {
		bs.setAside(q, wide, tooWide)
		return true, true
	}
	bs.setAside(q, n.budget, inWaitlist)
	if bs.capacityAt(n.budget, nil, n.units) > s.now {
		n.budget.noteExhausted(s.now, n.units)
	}
	return true, true
}

// widest returns a budget from which a job needs more than its tenant can ever have, or nil. Such
// jobs are rejected on submission, but a limit may be lowered or a reservation added later.
func widest(needs *needs) *localBudget {
	for _, n := range needs.all() {
		if n.wide {
			return n.budget
		}
	}
	return nil
}

// slotTurn returns a claim that records a pick from the slot order.
func (bs *Budgets) slotTurn(j *job, pick tree.Pick[*tenant], admits headroom.Rank) claim {
	q := j.group.queue
	return claim{sets: bs.s.offersOf(q), tier: pick.Tier, exempt: q.rank > admits}
}

// divertAll diverts jobs in both classes before either gets the slot. Otherwise the first class
// would take every unit as soon as it is freed. It returns false if the request must get no job.
func (bs *Budgets) divertAll(ask Ask, admits headroom.Rank) bool {
	set, ready := drr.SetID(ask.Offer), false
	for i, class := range cell.Classes() {
		if !ask.Classes[i] || !bs.s.mayTake(i, set) {
			continue
		}
		ready = ready || bs.ready[i]>>set&1 == 1
		for moved := true; moved; {
			pick, _, j := bs.s.turn(class, ask, admits)
			moved = j != nil
			if moved {
				_, moved = bs.divert(j, bs.slotTurn(j, pick, admits))
			}
		}
	}
	// A prefetched job would start later than its units were counted. So jobs with budgets are
	// never prefetched, and neither are other jobs while one with a budget needs a free slot.
	return !ask.Prefetch || !ready
}

// retryIfMoved asks for an immediate wake-up if this call moved a queue. A queue that moved for the
// second class may have unblocked a job of the first.
func (bs *Budgets) retryIfMoved(now cell.Instant) {
	if bs.on() && bs.moves < movesMax {
		bs.again = now + 1
	}
}

// decision is the outcome of applying budgets to a slot turn.
type decision uint8

const (
	proceed  decision = iota // grant the picked job, if there is one
	askAgain                 // queues have moved
	granted                  // a waitlisted job got the slot
	rejected                 // the class gets nothing
)

// apply decides between the job that has the class's slot turn, which may be nil, and the
// waitlists.
func (bs *Budgets) apply(
	class cell.Class, ask Ask, admits headroom.Rank, pick tree.Pick[*tenant], j *job,
) (Grant, decision) {
	stuck, free := false, true
	if j != nil {
		must, moved := bs.divert(j, bs.slotTurn(j, pick, admits))
		if moved {
			return Grant{}, askAgain
		}
		stuck, free = must, bs.takes(j).n == 0
	}
	if ask.Prefetch && !free {
		return Grant{}, rejected
	}
	precedes := j != nil && !stuck &&
		(pick.Tier.IsReservation() || free && j.owner.held == 0 && bs.streak >= streakMax)
	if !ask.Prefetch && !precedes {
		moves := bs.moves
		if g, ok := bs.nextFromWaitlist(class, ask, admits, j == nil); ok {
			return g, granted
		}
		if moves != bs.moves {
			return Grant{}, askAgain
		}
	}
	if stuck {
		return Grant{}, rejected
	}
	return Grant{}, proceed
}

// nextFromWaitlist grants a job from one of the waitlists, in round-robin order. idle is set if the
// class has no other job for the slot.
func (bs *Budgets) nextFromWaitlist(
	class cell.Class, ask Ask, admits headroom.Rank, idle bool,
) (Grant, bool) {
	other := 1 - class.Index()
	slot := slot{class: class.Index(), set: drr.SetID(ask.Offer), admits: admits}
	slot.either = idle && bs.s.openTo(other, ask)
	for i := range bs.all {
		at := (bs.from + i) % len(bs.all)
		t, ok := bs.serve(bs.all[at], slot)
		if ok && !t.job().late(bs.s.now) {
			bs.from = at + 1
			return bs.grantFromWaitlist(t, ask, admits), true
		}
		if ok && bs.move() {
			bs.s.removeWaiting(t.job()) // its queue keeps its turn for the next job
			break
		}
	}
	return Grant{}, false
}

// slot describes a free slot by the jobs that it can run.
type slot struct {
	class  int
	set    drr.SetID
	admits headroom.Rank
	// either is set if the other class gets the slot unless a waitlist takes it for this class.
	either bool
}

// runs reports whether a claim's job can run in a slot.
func (bs *Budgets) runs(c *claim, in slot) bool {
	if c.class() != in.class || c.sets>>in.set&1 == 0 {
		return false
	}
	return c.queue.rank <= in.admits || c.exempt && c.tier != tree.TierShared
}

// serve returns the claim on b that can start in the slot now.
func (bs *Budgets) serve(b *localBudget, in slot) (waitlistTurn, bool) {
	if c := b.gatherer; c != nil && bs.runs(c, in) && bs.eligible(c) &&
		bs.gatheredAt(c) <= bs.s.now {
		return waitlistTurn{claim: c}, true
	}
	for b.waitlist.sets[in.class]>>in.set&1 == 1 && bs.freeAt(b) <= bs.s.now {
		head, _ := bs.firstIn(b, true)
		t, at := bs.nextFor(b, head, in, true)
		if t.claim == nil || at > bs.s.now {
			break
		}
		if bs.complete(t) {
			head.overtaken = head.overtaken || head.claim != t.claim
			return t, true
		}
		if t.state == inWaitlist && t.claim.budget == b {
			break // this call has no moves left
		}
	}
	return waitlistTurn{}, false
}

// freeAt returns the earliest time at which any waitlisted job could fit. The head must not be
// looked up earlier, because that would advance the rotation past tenants that are getting their
// next slot turn.
func (bs *Budgets) freeAt(b *localBudget) cell.Instant {
	at := b.meter.Room(1 + bs.gathered(b, nil))
	if b.first != nil && b.first.overtaken {
		return at
	}
	return max(at, b.due())
}

// firstIn returns the head of a budget's waitlist, and sends back earlier claims that can no longer
// run. If the first tenant only kept its position and has no claim, force removes it; otherwise
// firstIn sets undecided.
func (bs *Budgets) firstIn(b *localBudget, force bool) (t waitlistTurn, undecided bool) {
	for l := &b.waitlist; l.queues > 0; {
		pick, _ := l.tree.Next(bs.s.now, cell.ClassInteractive, allMembers)
		c := bs.s.nextClaim(pick.Lane.Value, func(*claim) bool { return true })
		switch {
		case c == nil && (!force || !bs.move()):
			return t, true
		case c == nil:
			l.tree.Deactivate(pick.Lane, allMembers)
		case bs.eligible(c):
			b.first, b.firstUnits = c, b.kept(bs.unitsOf(c, b))
			return waitlistTurn{c, b, pick}, false
		case !bs.move():
			return t, true
		default:
			bs.sendBack(c.queue)
		}
	}
	return t, false
}

func (bs *Budgets) unitsOf(c *claim, b *localBudget) int64 {
	needs := bs.needs(c.job(), bs.s.now)
	return needs.of(b)
}

// eligible reports whether a claim's job waits only for its budgets and a slot. If not, no units
// are kept for it.
func (bs *Budgets) eligible(c *claim) bool {
	s := bs.s
	j, l := c.job(), c.queue.lane
	needs := bs.needs(j, s.now)
	if needs.of(c.budget) == 0 || widest(&needs) != nil || l.owner.blocked() ||
		s.throttles.sharedPause(j) || s.passesSlotOrder(c) {
		return false
	}
	if c.asked != 0 {
		return s.now.Sub(c.asked) < askedFor
	}
	if s.turns.LimitedUntil(l.node()) > s.now {
		return false
	}
	for sets := c.sets & s.offers.live; sets != 0; sets &= sets - 1 {
		// Workers that have not reported their slots yet also count.
		staffed, _ := s.stats.staffing(first(sets), c.class())
		if other, _ := s.stats.staffing(first(sets), 1-c.class()); staffed || !other {
			return true
		}
	}
	return false
}

// nextFor returns the waitlisted claim that may start in a slot, and when. That is the head, or
// else a claim that leaves the head's units free.
func (bs *Budgets) nextFor(
	b *localBudget, head waitlistTurn, in slot, force bool,
) (waitlistTurn, cell.Instant) {
	s := bs.s
	if head.claim == nil {
		return head, budget.Never
	}
	units := b.kept(bs.unitsOf(head.claim, b))
	if bs.capacityAt(b, head.claim, units) <= s.now && s.claimIntrudes(b, head.claim) {
		units = 0 // the free units are for smaller tenants
	}
	if units > 0 {
		at := bs.capacityAt(b, head.claim, units)
		if bs.runs(head.claim, in) {
			return head, at
		}
		if at > s.now || in.either &&
			bs.runs(head.claim, slot{1 - in.class, in.set, in.admits, false}) {
			return waitlistTurn{}, at
		}
	}
	passes := func(c *claim) bool {
		return bs.runs(c, in) && b.kept(bs.unitsOf(c, b)) > 0 && !s.claimIntrudes(b, c)
	}
	for set := waitlistSet(in.class, in.set); ; {
		pick, ok := b.waitlist.tree.Next(s.now, cell.ClassInteractive, set)
		if !ok {
			return waitlistTurn{}, budget.Never
		}
		c := bs.s.nextClaim(pick.Lane.Value, passes)
		switch {
		case c != nil && bs.eligible(c):
			return waitlistTurn{c, b, pick}, bs.capacityAt(b, nil, units+bs.unitsOf(c, b))
		case !force:
			return waitlistTurn{}, s.now // the next poll with a free slot decides
		case !bs.move():
			return waitlistTurn{}, budget.Never
		case c == nil:
			// Its jobs may not take a held slot, or need too many units. It keeps its position in
			// allMembers.
			b.waitlist.tree.Deactivate(pick.Lane, set)
			s.noteSkipped(b, pick.Lane.Value)
		default:
			bs.sendBack(c.queue)
		}
	}
}

// complete reports whether a job that has its turn in one budget also fits in its other budgets. If
// not, and this call has a move left, the job moves to the next waitlist or starts gathering.
func (bs *Budgets) complete(t waitlistTurn) bool {
	s := bs.s
	needs := bs.needs(t.job(), s.now)
	var lacking *need
	for i, n := range needs.all() {
		b := n.budget
		if b == t.budget {
			continue
		}
		// A job does not yield to the head of a waitlist in which it has had its turn. While it
		// cannot gather, it would otherwise move between two waitlists without end.
		units, due := n.units, false
		if !slices.Contains(t.passed, b) {
			units, due = units+b.firstUnits, b.tight(s.now) && b.waitlist.queues > 0
		}
		if due || bs.capacityAt(b, t.claim, units) > s.now || s.intrudes(b, t.job(), n.units) {
			if lacking == nil || slices.Contains(t.passed, lacking.budget) {
				lacking = &needs.list[i]
			}
		}
	}
	if lacking == nil || !bs.move() {
		return lacking == nil
	}
	if !slices.Contains(t.passed, t.budget) {
		t.passed = append(t.passed, t.budget)
	}
	gathers := slices.Contains(t.passed, lacking.budget) &&
		!slices.ContainsFunc(needs.all(), func(n need) bool { return n.budget.gatherer != nil })
	if !gathers {
		bs.setAside(t.queue, lacking.budget, inWaitlist)
		return false
	}
	bs.setAside(t.queue, lacking.budget, gathering)
	t.passed = t.passed[:0]
	for _, n := range needs.all() {
		n.budget.gatherer, t.passed = t.claim, append(t.passed, n.budget)
	}
	return false
}

// gatheredAt returns when a gathering job fits in all its budgets. It ignores their paces, which
// other jobs would otherwise keep using up in turn.
func (bs *Budgets) gatheredAt(c *claim) (at cell.Instant) {
	needs := bs.needs(c.job(), bs.s.now)
	for _, n := range needs.all() {
		room := n.budget.meter.Room(n.units + bs.gathered(n.budget, c))
		at = max(at, room)
		if room > bs.s.now {
			n.budget.noteExhausted(bs.s.now, n.units)
		}
	}
	return at
}

// finishTurn spends a tenant's slot turn when its job starts from a waitlist. It returns the
// tenant's queues of that class to the slot order.
func (bs *Budgets) finishTurn(t waitlistTurn) {
	q, st := t.queue, t.member
	if st != nil {
		st.served(t.class(), bs.unitsOf(t.claim, t.budget))
		for _, c := range slices.Backward(st.claims) { // sendBack removes c
			if c != t.claim && c.class() == t.class() {
				bs.sendBack(c.queue)
			}
		}
	}
	bs.reset(t.claim, q.size > 1 || q.lane.ready > 1)
	bs.s.offer(q, true)
}

// grantFromWaitlist gives a slot to the job that a waitlist has picked.
func (bs *Budgets) grantFromWaitlist(t waitlistTurn, ask Ask, admits headroom.Rank) Grant {
	s := bs.s
	j, q := t.job(), t.queue
	class, set := q.lane.class, drr.SetID(ask.Offer)
	pick := tree.Pick[*tenant]{Lane: s.nodeOf(j), Tier: t.tier}
	bs.finishTurn(t)
	streak := bs.streak
	s.lending.tiers[class.Index()][set] = pick.Tier
	bs.turn = t
	g := s.grant(j, ask, pick, set)
	bs.streak, g.Reclaim = streak+1, s.stats.reclaimed(class)
	return g
}

// review computes the offer sets in which waitlisted jobs could start, and when that
// changes.
func (bs *Budgets) review() {
	bs.ready, bs.wake, bs.s.throttles.sharedActive = [2]uint64{}, 0, false
	for _, b := range bs.all {
		bs.s.throttles.sharedActive = bs.s.throttles.sharedActive || !b.throttle.Idle(bs.s.now)
		b.meter.Advance(bs.s.now)
		bs.reviewReservations(b)
		if b.exhausted {
			b.exhaustedAt, b.exhausted = bs.s.now, false
		}
	}
	for _, b := range bs.all {
		if b.gatherer != nil {
			bs.reviewGatherer(b.gatherer)
		}
		if b.waitlist.queues > 0 {
			bs.reviewWaitlist(b)
		}
		bs.attributeWaits(b)
	}
}

func (bs *Budgets) reviewGatherer(c *claim) {
	if !bs.eligible(c) {
		if bs.move() {
			bs.sendBack(c.queue)
		}
		return
	}
	at := bs.gatheredAt(c)
	for sets := c.sets & bs.s.offers.live; sets != 0; sets &= sets - 1 {
		if in := bs.slotOf(c.class(), first(sets)); bs.runs(c, in) {
			bs.readyAt(in, at)
		}
	}
	bs.wakeAt(at)
}

func (bs *Budgets) reviewWaitlist(b *localBudget) {
	s := bs.s
	at := bs.freeAt(b)
	head, undecided := waitlistTurn{}, true
	if empty := b.meter.Share() <= b.meter.Kept(); at <= s.now || b.first != nil || empty {
		head, undecided = bs.firstIn(b, empty)
	}
	if head.claim != nil {
		if b.firstUnits > 0 {
			at = bs.capacityAt(b, head.claim, b.firstUnits)
		} else {
			b.exhausted = true
			b.noteExhausted(s.now, bs.unitsOf(head.claim, b))
		}
		if s.claimIntrudes(b, head.claim) {
			b.exhausted = true
			b.noteExhausted(s.now, b.firstUnits)
			_, falls := s.headroomBeside(b, head.queue.lane.owner)
			bs.wakeAt(falls)
		}
		if head.asked != 0 {
			bs.wakeAt(head.asked.Add(askedFor))
		}
	} else if !undecided {
		return
	}
	if at > s.now {
		b.exhausted = true
		b.noteExhausted(s.now, max(1, b.firstUnits))
		bs.wakeAt(at)
		return
	}
	for class := range b.waitlist.sets {
		for sets := b.waitlist.sets[class] & s.offers.live; sets != 0; sets &= sets - 1 {
			in := bs.slotOf(class, first(sets))
			if !undecided {
				_, at = bs.nextFor(b, head, in, false)
			}
			bs.readyAt(in, at)
		}
	}
}

func (bs *Budgets) slotOf(class int, set drr.SetID) slot {
	return slot{class: class, set: set, admits: bs.s.admitted(class, set)}
}

func (bs *Budgets) readyAt(in slot, at cell.Instant) {
	if at <= bs.s.now {
		bs.ready[in.class] |= 1 << in.set
	}
	bs.wakeAt(at)
}

func (bs *Budgets) wakeAt(at cell.Instant) {
	if at > bs.s.now && at != budget.Never {
		bs.wake = sooner(bs.wake, at)
	}
}

// nextWake returns when a job that waits for a budget may start, 0 for never.
func (bs *Budgets) nextWake() cell.Instant {
	switch {
	case len(bs.retired) > 0:
		return bs.s.soon(bs.s.work.attributed)
	case bs.again > bs.s.now:
		return bs.again
	}
	return bs.wake
}

// mayStart reports whether the next job of q, which must have a top, can start without going
// through a waitlist.
func (bs *Budgets) mayStart(q *queue) bool {
	needs := bs.needs(q.top.head(), bs.s.now)
	return bs.obstacle(&needs, q.top.head()) == nil && !bs.s.throttles.sharedPause(q.top.head())
}

// bestSidelined returns an overflow lane's first offered job that needs only uncontested units.
// Sidelined jobs never join a waitlist.
func (bs *Budgets) bestSidelined(l *lane, operations func(*operation) bool) (best *job) {
	s := bs.s
	for _, q := range l.queues[:min(len(l.queues), headsSeen)] {
		if q.top == nil || !operations(q.operation) {
			continue
		}
		if g := s.throttles.throttleGate(q.top.head()); g.until != 0 {
			s.retryOverflow(g.until)
			continue
		}
		needs := bs.needs(q.top.head(), s.now)
		n := bs.obstacle(&needs, q.top.head())
		if n == nil {
			best = q.better(best)
			continue
		}
		b := n.budget
		if !b.tight(s.now) && !n.wide {
			b.noteDemand(n.units)
		}
		at := bs.capacityAt(b, nil, n.units+b.firstUnits)
		if b.tight(s.now) {
			at = max(at, b.exhaustedAt.Add(tightFor))
		}
		if s.intrudes(b, q.top.head(), n.units) {
			_, falls := s.headroomBeside(b, l.owner)
			at = max(at, falls)
		}
		if at != budget.Never {
			s.retryOverflow(at)
		}
	}
	return best
}

// bestPrivate replaces bestNamed in a cell with budgets. A tenant's own workers call the same
// providers, so their jobs join the same waitlists, but without a slot turn first.
func (bs *Budgets) bestPrivate(l *lane, operations []cell.Operation) *job {
	s := bs.s
	offered := func(op *operation) bool { return op.among(operations) }
	if l.overflow {
		return bs.bestSidelined(l, offered)
	}
	j, must := s.bestNamed(l, operations), false
	for moved := true; moved && j != nil; {
		must, moved = bs.divert(j, claim{asked: s.now})
		if moved {
			j = s.bestNamed(l, operations)
		}
	}
	for q := range s.namedQueues(l, operations) {
		if t, ok := bs.privateTurn(q); ok {
			j = t.job()
			bs.finishTurn(t)
			bs.turn = t
			return j
		}
	}
	if must {
		return nil
	}
	return j
}

// privateTurn reports whether a queue that waits for a budget may start a job on its tenant's own
// worker.
func (bs *Budgets) privateTurn(q *queue) (waitlistTurn, bool) {
	s := bs.s
	c := q.claim
	if !q.aside() || c.state == tooWide {
		return waitlistTurn{}, false
	}
	if c.asked != 0 {
		c.asked = s.now
	}
	if !bs.eligible(c) || c.job().late(s.now) || !slices.Contains(bs.all, c.budget) {
		return waitlistTurn{}, false
	}
	if c.state == gathering {
		return waitlistTurn{claim: c}, bs.gatheredAt(c) <= s.now
	}
	b := c.budget
	if bs.freeAt(b) > s.now || s.claimIntrudes(b, c) {
		return waitlistTurn{}, false
	}
	head, _ := bs.firstIn(b, true)
	if head.claim == c {
		return head, bs.capacityAt(b, c, bs.unitsOf(c, b)) <= s.now && bs.complete(head)
	}
	// The head of the waitlist may be waiting for a slot, which this job does not need.
	t := waitlistTurn{c, b, tree.Pick[*member]{Lane: c.member.node, Tier: tree.TierShared}}
	if head.claim != nil && s.claimIntrudes(b, head.claim) {
		return t, bs.capacityAt(b, nil, bs.unitsOf(c, b)) <= s.now && bs.complete(t)
	}
	return t, head.claim != nil && bs.mayStart(q)
}
