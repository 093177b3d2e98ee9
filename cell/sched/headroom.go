package sched

import (
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
)

// headroom holds slots back from backlogs, so that short jobs and quiet tenants' jobs start quickly
// regardless of other load. This is trunk reservation: each length needs more free slots than the
// one before it. Slots that run short jobs, or jobs that yield on request, count as free.
//
// Demand is tracked by the workers that could serve it, so unrelated workers hold no slots for it.
// While a worker's slots are held, it receives jobs from a separate rotation. Removing long jobs
// from the main rotation instead would cost them their position.
type headroom struct {
	demands      []*demand // at most demandsMax
	reservations activeReservations
	classifying  fifoQueue[*operation] // operations with queues left to reclassify
	filling      fifoQueue[filling]
	cycling      []*operation // see headroom_turnover.go
	present      int          // tenants with a waiting or leased job
	paused       int          // waiting jobs that are paused
	backlogs     int64        // backlogged lanes
	longWeight   cell.Weight  // the total weight of those with long jobs
	crowding     int64        // backlogs per slot; 0 up to one for every two slots
	several      bool         // the cell has several tenants
	flooded      bool         // more jobs wait than there are slots, in a cell with several tenants
	stale        bool         // the admitted lengths must be recomputed
	falls        cell.Instant // when the held slots next decay; 0 for never
	fleet        fleetShare
}

// demandsMax limits the distinct sets of workers for which short-job load is tracked. The least
// recently used one is evicted.
const demandsMax = 64

// The averaging windows of the short-job load and of its bursts, as multiples of the target wait.
const loadMemory, burstMemory = 60, 5

// burstJobs keeps floods out of the peak of short jobs, which holds slots for many minutes.
const burstJobs = 4

// keptForMax limits how long slots are kept after the last short job.
const keptForMax = 24 * time.Hour

// standingBacklog is the number of waiting jobs per slot beyond which a lane's jobs of a short
// operation do not count as load. Such a backlog gets its share from the rotation.
const standingBacklog = 4

// demand is the short and the quiet work that one set of workers can run.
type demand struct {
	who    workers
	used   cell.Instant        // for eviction
	at     [tiers]cell.Instant // the last short arrival and the last quiet completion; 0 for never
	load   float64             // of short jobs in slots, as of at[quick]
	weight cell.Weight         // of the last short job's tenant
	// onlyShort is the operation of all short jobs so far, or nil if there were several.
	onlyShort *operation
	// burst is like load, but covers a few seconds and only tenants with at most burstJobs jobs.
	burst float64
	// peaks holds the highest recent burst, and the most slots that quiet jobs have held at once.
	peaks [tiers]peak
	// by is the tenant of the last job, and other is the time of the last job of any other tenant.
	by    cell.TenantID
	other cell.Instant
	held  Headroom // the result of the last review, without names

	sharing bool // see updateSharing
}

// last returns the time of the last job.
func (d *demand) last() cell.Instant { return max(d.at[quick], d.at[quiet]) }

// peak is a recent maximum. It falls by an eighth, at least one, in every step of time.
type peak struct {
	slots int64
	at    cell.Instant // when it was last reached or lowered
}

// update records the slots in use now, and returns when the peak next falls, or 0 for never.
func (p *peak) update(now cell.Instant, slots int64, step time.Duration) cell.Instant {
	step = max(step, time.Second)
	for p.slots > slots && p.at.Add(step) <= now {
		*p = peak{p.slots - max(1, p.slots/8), p.at.Add(step)}
	}
	if slots >= p.slots {
		*p = peak{slots, now}
		return 0
	}
	return p.at.Add(step)
}

// workers identifies workers by bitmaps of offer sets: those that accept both classes, and those
// that accept only one.
type workers struct {
	both, one uint64
	class     int // the class of one
}

// workersFor returns the live workers that can run a tenant's jobs of an operation in a class.
func (s *Scheduler) workersFor(t *tenant, class int, op *operation) workers {
	w := workers{}
	all := op.sets & s.offers.of(t.node.Groups()) & s.offers.live
	for sets := all; sets != 0; sets &= sets - 1 {
		set := first(sets)
		if s.offers.sets[set].pools[2].slots > 0 {
			w.both |= 1 << set
		}
		if s.offers.sets[set].pools[class].slots > 0 {
			w.one |= 1 << set
			w.class = class
		}
	}
	return w
}

// eachWorkerPool calls do for each worker pool in w.
func (s *Scheduler) eachWorkerPool(w workers, do func(set drr.SetID, c *workerPool)) {
	for sets := w.both; sets != 0; sets &= sets - 1 {
		if o := s.offers.sets[first(sets)]; o != nil {
			do(first(sets), &o.pools[2])
		}
	}
	for sets := w.one; sets != 0; sets &= sets - 1 {
		if o := s.offers.sets[first(sets)]; o != nil {
			do(first(sets), &o.pools[w.class])
		}
	}
}

// noteShortJob adds a short job to the load.
func (s *Scheduler) noteShortJob(j *job, op *operation) {
	d := s.noteDemand(j, op, quick)
	if d == nil {
		return
	}
	j.counted = true
	l := j.owner.lanes[j.class.Index()]
	if l != nil && l.waitingFor(op) > standingBacklog*s.bulkheads.slots {
		return
	}
	ran, _ := s.typical(j.owner, op)
	before, added := slotsFor(d.load), float64(min(ran, s.ShortMax()))/s.window()
	d.load += added
	d.weight = j.owner.node.Weight()
	s.headroom.stale = s.headroom.stale || slotsFor(d.load) != before
	if j.owner.jobs <= burstJobs {
		d.burst += added * loadMemory / burstMemory
		s.noteBurst(d)
	}
}

// noteBurst updates the peak of short jobs. Their average load hides tenants that are busy for only
// a part of each minute.
func (s *Scheduler) noteBurst(d *demand) {
	most := s.inFleet(s.bulkheads.slots) * s.cfg.KeptMaxPercent / 100
	slots := min(most, int64(d.burst))
	s.headroom.stale = s.headroom.stale || slots > d.peaks[quick].slots
	d.peaks[quick].update(s.now, slots, s.cfg.KeepFor)
}

// waitingFor returns the number of the lane's waiting jobs of an operation.
func (l *lane) waitingFor(op *operation) (jobs int64) {
	for q := l.queue(op); q != nil; q = q.sibling {
		jobs += int64(q.size)
	}
	return jobs
}

// noteDemand records a short or quiet job. It returns nil if no worker can run the job.
func (s *Scheduler) noteDemand(j *job, op *operation, l length) *demand {
	w := s.workersFor(j.owner, j.class.Index(), op)
	if w == (workers{}) {
		return nil
	}
	d := s.demand(w)
	if d.at[l] == 0 || s.now > d.at[l].Add(s.cfg.KeepFor) {
		s.headroom.stale = true
	}
	if id := j.owner.node.ID(); id != d.by {
		d.by, d.other = id, d.last()
	}
	if l == quick {
		if d.at[quick] == 0 {
			d.onlyShort = op
		} else if d.onlyShort != op {
			d.onlyShort = nil
		}
		d.load = s.loadOf(d)
		d.burst *= math.Exp(-float64(s.now.Sub(d.at[quick])) / float64(burstMemory*s.startWithin()))
	}
	d.at[l], d.used = s.now, s.now
	return d
}

// demand returns the load record for w, creating it if needed.
func (s *Scheduler) demand(w workers) *demand {
	var oldest *demand
	for _, d := range s.headroom.demands {
		if d.who == w {
			return d
		}
		if oldest == nil || d.used < oldest.used {
			oldest = d
		}
	}
	if len(s.headroom.demands) == demandsMax {
		*oldest = demand{who: w}
		return oldest
	}
	d := &demand{who: w}
	s.headroom.demands = append(s.headroom.demands, d)
	return d
}

// window returns the averaging window of the short-job load.
func (s *Scheduler) window() float64 { return loadMemory * float64(s.startWithin()) }

// loadOf returns the current short-job load, after exponential decay.
func (s *Scheduler) loadOf(d *demand) float64 {
	if d.load == 0 {
		return 0
	}
	return d.load * math.Exp(-float64(s.now.Sub(d.at[quick]))/s.window())
}

// slotsFor returns the slots that a load needs: the load itself, plus a margin for uneven arrivals.
func slotsFor(load float64) int64 { return max(1, int64(math.Ceil(load+math.Sqrt(load)))) }

// forShort returns the slots to hold for short jobs, and when that number falls if no job arrives.
func (s *Scheduler) forShort(d *demand, load float64, lasts time.Duration) (int64, cell.Instant) {
	end := d.at[quick].Add(lasts)
	if d.at[quick] == 0 || end <= s.now {
		return 0, 0
	}
	n := slotsFor(load)
	if n == 1 {
		return 1, end
	}
	// Solve load + sqrt(load) = n - 1 for the load that needs one slot fewer.
	root := (math.Sqrt(1+4*float64(n-1)) - 1) / 2
	after := time.Duration(s.window() * math.Log(load/(root*root)))
	return n, min(end, s.now.Add(max(after, 0)+time.Millisecond))
}

// forQuiet is like forShort for quiet jobs, which hold the given slots now. They get the rest of
// their recent peak, plus one.
func (s *Scheduler) forQuiet(d *demand, held int64, lasts time.Duration) (int64, cell.Instant) {
	falls := d.peaks[quiet].update(s.now, held, s.cfg.KeepFor)
	if held == 0 {
		end := d.at[quiet].Add(lasts)
		if d.at[quiet] == 0 || end <= s.now {
			return 0, 0
		}
		falls = sooner(falls, end)
	}
	return d.peaks[quiet].slots - held + 1, falls
}

// holdTime returns how long a pool of this size holds slots after the last job that needed them.
func (s *Scheduler) holdTime(slots int64) time.Duration {
	if each := s.cfg.KeepFor; each == 0 || slots <= int64(keptForMax/each) {
		return time.Duration(slots) * each
	}
	return keptForMax
}

// review recomputes the job lengths that each worker pool receives, if anything has changed.
func (s *Scheduler) review() {
	k := &s.headroom
	s.updateCrowding()
	several := s.tree.Len() > 1
	flooded := several && int64(s.waiting-k.paused) > s.bulkheads.slots
	if several != k.several || flooded != k.flooded {
		k.several, k.flooded, k.stale = several, flooded, true
	}
	if !k.stale && (k.falls == 0 || s.now < k.falls) || !s.headroomEnabled() {
		return
	}
	k.stale, k.falls = false, 0
	s.expireReservations()
	free, unclaimed := int64(0), s.bulkheads.used[0]+s.bulkheads.used[1]
	for c := range s.livePools {
		c.refuses, c.kept = 0, [tiers]int64{}
		free += c.slots - c.absent - c.longs[quick]
		unclaimed -= c.held
	}
	for _, d := range k.demands {
		s.reviewDemand(d)
	}
	if unclaimed > 0 && free == 1 && several {
		s.holdAfterElection()
	}
}

// livePools yields the worker pools of the live offer sets.
func (s *Scheduler) livePools(yield func(*workerPool) bool) {
	for sets := s.offers.live; sets != 0; sets &= sets - 1 {
		pools := &s.offers.sets[first(sets)].pools
		for i := range pools {
			if !yield(&pools[i]) {
				return
			}
		}
	}
}

// holdAfterElection keeps backlogs out of the last free slot while a new leader has not heard from
// all workers. Those that have polled may have too few slots to hold one by themselves.
func (s *Scheduler) holdAfterElection() {
	if !s.holdsForQuiet() || s.inFleet(s.bulkheads.slots)*s.cfg.KeptMaxPercent < 100 {
		return
	}
	for c := range s.livePools {
		if c.slots > 0 && c.refuses == 0 {
			c.refuses = uint8(long - quiet)
			s.openShort(drr.SetID(c.offer), quiet)
		}
	}
}

// holdsForQuiet reports whether slots are held for quiet tenants' long jobs.
func (s *Scheduler) holdsForQuiet() bool {
	batch := &s.cfg.Bulkheads[1]
	return batch.LendAfter > 0 && batch.StartWithin > 0
}

// reviewDemand applies a demand's headroom to its worker pools.
func (s *Scheduler) reviewDemand(d *demand) {
	var slots, busy, quietHeld int64
	flooding := false
	s.eachWorkerPool(d.who, func(_ drr.SetID, c *workerPool) {
		slots += c.slots - c.absent
		// A flood that arrives one job at a time has no waiting jobs until it holds every slot.
		flooding = flooding || c.flooding > 0 && s.headroom.several
		quietHeld += c.longs[quick] - c.longs[quiet]
		if s.cfg.Isolation == IsolationStrict {
			busy += c.longs[quick]
		} else {
			busy += max(0, c.longs[quick]-c.yieldable)
		}
	})
	s.sizeHeadroom(d, slots, quietHeld, flooding)
	d.updateSharing(slots-busy, flooding)
	kept, admits := [tiers]int64{d.held.Short, d.held.Total()}, long
	for tier, n := range [tiers]int64{d.closedToQuiet(), d.held.Total()} {
		if n > 0 && slots-busy <= n {
			admits = min(admits, length(tier))
		}
	}
	s.eachWorkerPool(d.who, func(set drr.SetID, c *workerPool) {
		c.kept = [tiers]int64{max(c.kept[quick], kept[quick]), max(c.kept[quiet], kept[quiet])}
		if admits < long {
			c.refuses = max(c.refuses, uint8(long-admits))
			s.openShort(set, admits)
		}
	})
}

// sizeHeadroom decides how many of their slots a demand's workers hold back. flooding is set if
// they run a backlog of long or unknown jobs in a cell with several tenants.
func (s *Scheduler) sizeHeadroom(d *demand, slots, quietHeld int64, flooding bool) {
	k, h := &s.headroom, &d.held
	*h = Headroom{Slots: slots}
	whole := s.inFleet(slots)
	lasts, most := s.holdTime(whole), whole*s.cfg.KeptMaxPercent/100
	if most == 0 {
		return
	}
	load := s.loadOf(d)
	short, shortFalls := s.forShort(d, load, lasts)
	others, quietFalls := s.forQuiet(d, quietHeld, lasts)
	k.falls = sooner(k.falls, sooner(shortFalls, quietFalls))
	k.falls = sooner(k.falls, d.peaks[quick].update(s.now, 0, s.cfg.KeepFor))
	if burst := d.peaks[quick].slots; burst > max(short, quietJobs) {
		others = max(others, burst+1-short) // a burst's longer jobs may use these slots too
	}
	if s.alone(d, lasts) {
		others = 0
		if k.fleet.slots == 0 { // a tenant must not lose its headroom by moving to a dedicated cell
			short = 0
		}
	}
	if k.fleet.arriving > 0 {
		load += s.arrivingLoad()
		short = slotsFor(load)
	}
	if s.cfg.Isolation == IsolationStrict && s.tree.Len() > 1 {
		others = max(others, 1)
	}
	if !s.holdsForQuiet() {
		others = 0
	}
	// The limit is on idle slots. Those that short jobs keep busy are added, but only up to their
	// tenant's weighted share against the backlogs of long jobs.
	half := max(most, whole/2)
	if whole > slots {
		half = min(half, slots-1)
	}
	share := int64(float64(whole) * float64(d.weight) / float64(max(1, d.weight+k.longWeight)))
	most = min(half, most+int64(load), max(most, share))
	if whole > slots && k.fleet.arriving == 0 && int64(s.waiting-k.paused) <= slots {
		// Without a flood, the fleet gives the cell no slots beyond its steady load and headroom. The
		// longer jobs of that load need some of them.
		most = min(most, slots*2/3)
	}
	h.Short = min(short, most)
	h.Reserved = min(k.reservations.slots(), half-h.Short)
	h.Quiet = min(others, most-h.Short, half-h.Total())
	h.Quiet = max(h.Quiet-s.freedSoon(d.who), min(h.Quiet, quietJobs, 1+whole/separateSlotsMin))
	// A newcomer has no recent load, so beside a flood a slot is held for it without any.
	only := (flooding || k.flooded) && h.Total() == 0 && half > 0
	separate := flooding && slots >= separateSlotsMin && h.Total() < slots-1
	if s.holdsForQuiet() && (only || separate) {
		h.Quiet = max(h.Quiet, 1)
	}
}

// separateSlotsMin is the number of slots from which one more idle slot costs little. Only then
// are slots held beside slow backlogs, and for newcomers in addition to short jobs.
const separateSlotsMin = 16

// updateSharing decides whether short and quiet jobs share the last slot. If a flood began before
// the first short job, it has left only one slot, which stays open to both until a second is free.
func (d *demand) updateSharing(free int64, flooding bool) {
	h := &d.held
	stillOne := d.sharing && h.Short == 1 && free-h.Reserved <= 1
	d.sharing = flooding && h.Slots >= separateSlotsMin && (h.Short == 0 || stillOne)
}

// closedToQuiet returns the number of free slots that quiet jobs must leave.
func (d *demand) closedToQuiet() int64 {
	if d.sharing {
		return d.held.Reserved
	}
	return d.held.Short + d.held.Reserved
}

// crowded returns a class whose nominal share is filled by long jobs while it has short jobs
// waiting, and the longest length to grant it. Those short jobs may use the kept slots even though
// the slots belong to the other class's share. Otherwise a steady flow of the other class's short
// jobs would take them all. The classes alternate when they hold equally many.
func (s *Scheduler) crowded(ask Ask) (cell.Class, length, bool) {
	c, set := s.workerPoolOf(ask.Offer, ask.Classes), drr.SetID(ask.Offer)
	if c == nil || ask.Beyond || ask.Classes != [2]bool{true, true} || c.kept == [tiers]int64{} {
		return 0, 0, false
	}
	for i, class := range cell.Classes() {
		if s.bulkheads.used[i] < s.bulkheads.nominal[i] || s.turns.Waiting(class, set) == 0 {
			continue // it gets a normal turn, or has no jobs
		}
		rival := s.lending.ready[1-i]>>set&1 == 1 && s.mayTake(1-i, set)
		if !rival || !s.bulkheads.mayTake(i, true) {
			continue // the slot is uncontested, or is never lent
		}
		for tier, kept := range c.kept {
			own, others := c.shorts[i][tier], c.shorts[1-i][tier]
			if s.displaced(class, set, length(tier), min(own, kept)) {
				return class, long, true
			}
			if own >= kept || own > others || own == others && c.latest == i {
				continue
			}
			l := length(tier)
			s.openShort(set, l)
			if s.turns.Waiting(class, rotation(set, l)) > 0 {
				return class, l, true
			}
		}
	}
	return 0, 0, false
}

// displaced reports whether a class's share is full only because inKept of its jobs of length up to
// l run in kept slots, while a longer job waits for a slot that its tenant has reserved.
func (s *Scheduler) displaced(c cell.Class, set drr.SetID, l length, inKept int64) bool {
	i := c.Index()
	if s.bulkheads.used[i]-inKept >= s.bulkheads.nominal[i] {
		return false
	}
	pick, ok := s.entitled(c, set)
	if !ok {
		return false
	}
	j := pick.Lane.Value.lanes[i].best(set, s.offers.sets[set].operations, long)
	return j != nil && j.group.queue.length > l
}

// alone reports whether only one tenant is involved, so that no other tenant needs protection.
func (s *Scheduler) alone(d *demand, lasts time.Duration) bool {
	if s.headroom.present > 1 {
		return false
	}
	if end := d.other.Add(lasts); d.other != 0 && end > s.now {
		s.headroom.falls = sooner(s.headroom.falls, end)
		return false
	}
	t := s.tenantOf(d.by)
	return d.last() == 0 || t != nil && t.jobs > 0
}

// admitted returns the longest job length of a class that any worker of an offer set receives.
func (s *Scheduler) admitted(class int, set drr.SetID) length {
	o := s.offers.sets[set]
	admits, staffed := quick, false
	for i := range o.pools {
		if c := &o.pools[i]; c.slots > 0 && c.takes(class) {
			admits, staffed = max(admits, c.admits()), true
		}
	}
	if !staffed {
		return long
	}
	return admits
}

// refuses reports whether no live worker currently receives a queue's jobs, because of their length
// or because none can run them.
func (s *Scheduler) refuses(q *queue) bool {
	for sets := s.offersOf(q) & s.offers.live; sets != 0; sets &= sets - 1 {
		if q.length <= s.admitted(q.lane.class.Index(), first(sets)) {
			return false
		}
	}
	return true
}

// keptFrom reports whether a job's length currently excludes it from an offer set's workers.
func (s *Scheduler) keptFrom(j *job, set drr.SetID) bool {
	if j.group == nil || j.group.queue.length <= s.admitted(j.class.Index(), set) {
		return false
	}
	return s.refusesLong(j, set)
}

// refusesLong reports whether a long job may not use a kept slot.
func (s *Scheduler) refusesLong(j *job, set drr.SetID) bool {
	pick, ok := s.entitled(j.class, set)
	return !ok || pick.Lane.Value != j.owner
}

// Keeps reports whether a waiting job is too long for the slots that are kept for short jobs on the
// offer set's workers that accept these classes.
func (s *Scheduler) Keeps(id cell.JobID, offer OfferID, classes [2]bool) bool {
	j, c := s.job(id), s.workerPoolOf(offer, classes)
	if j == nil || j.group == nil || c == nil || j.group.queue.length <= c.admits() {
		return false
	}
	return s.refusesLong(j, drr.SetID(offer))
}

// explainKept reports whether a job waits because slots are kept from it, and lists the long jobs
// that hold the other slots.
func (s *Scheduler) explainKept(w *Why, j *job) bool {
	var sets uint64
	for all := s.setsFor(j); all != 0; all &= all - 1 {
		if set := first(all); s.mayTake(j.class.Index(), set) && s.keptFrom(j, set) {
			sets |= 1 << set
		}
	}
	if sets == 0 || w.Place.MayTake {
		return false
	}
	w.Reason, w.Value, w.Bound = ReasonKept, 0, 0
	w.Headroom = s.headroomOf(sets)
	w.Holders = s.holders(func(le *lease) bool {
		return !le.private && le.offered && sets>>le.offer&1 == 1 && le.length > quick
	})
	return true
}

// longsOf returns how many of an offer set's slots hold leases longer than each tier.
func (s *Scheduler) longsOf(id OfferID) [tiers]int64 {
	var longs [tiers]int64
	for i := range s.offers.sets[id].pools {
		for tier, n := range s.offers.sets[id].pools[i].longs {
			longs[tier] += n
		}
	}
	return longs
}

// anyFor reports whether the class has a job that the offer set's workers currently receive.
func (s *Scheduler) anyFor(c cell.Class, set drr.SetID) bool {
	if s.turns.Waiting(c, set) == 0 {
		return false
	}
	l := s.admitted(c.Index(), set)
	if l == long || s.turns.Waiting(c, rotation(set, l)) > 0 {
		return true
	}
	_, ok := s.entitled(c, set)
	return ok
}

// rotation returns the ID of the rotation for an offer set's jobs of length up to l.
func rotation(set drr.SetID, l length) drr.SetID {
	if l == long {
		return set
	}
	return set + OffersMax*drr.SetID(l+1)
}

// openShort opens an offer set's rotation for short jobs, which later calls fill incrementally. It
// lasts as long as the set. Most cells never need one.
func (s *Scheduler) openShort(set drr.SetID, l length) {
	o := s.offers.sets[set]
	if o.short[l] || s.offers.closing>>set&1 == 1 {
		return
	}
	s.openRotation(rotation(set, l))
	o.short[l] = true
	s.headroom.filling.push(filling{o, set, [2]int{len(s.runnable.lanes[0]), len(s.runnable.lanes[1])}})
	s.fillShort()
}

// filling is a short-job rotation that the first left lanes of runnable have yet to join.
type filling struct {
	offer *offer
	set   drr.SetID
	left  [2]int
}

// refresh keeps a lane in an offer set's short-job rotations exactly while it has a runnable short
// job.
func (s *Scheduler) refresh(l *lane, set drr.SetID) {
	o := s.offers.sets[set]
	for i, open := range o.short {
		switch {
		case !open:
		case l.active>>set&1 == 1 && l.best(set, o.operations, length(i)) != nil:
			s.turns.Activate(l.node(), rotation(set, length(i)))
		default:
			s.turns.Deactivate(l.node(), rotation(set, length(i)))
		}
	}
}

// catchUp continues work that earlier calls deferred. It iterates backwards, because a removed
// element is replaced by the last one, which has already been visited.
func (s *Scheduler) catchUp() {
	s.refileSome()
	k, n := &s.headroom, &s.work.classified
	for k.classifying.len() > 0 && *n > 0 {
		op := k.classifying.items[k.classifying.from]
		for op.unclassified = min(op.unclassified, len(op.queues)); op.unclassified > 0 && *n > 0; *n-- {
			op.unclassified--
			q := op.queues[op.unclassified]
			s.updateQuiet(q.lane.owner)
			s.setLength(q, s.classifyLength(q))
		}
		if op.unclassified == 0 {
			k.classifying.pop()
		}
	}
	s.fillShort()
}

func (s *Scheduler) fillShort() {
	k, n := &s.headroom, &s.work.filled
	for k.filling.len() > 0 && *n > 0 {
		x := &k.filling.items[k.filling.from]
		gone := s.offers.sets[x.set] != x.offer
		for i := range x.left {
			lanes := s.runnable.lanes[i]
			for x.left[i] = min(x.left[i], len(lanes)); x.left[i] > 0 && *n > 0 && !gone; *n-- {
				x.left[i]--
				s.refresh(lanes[x.left[i]], x.set)
			}
		}
		if gone || x.left == [2]int{} {
			k.filling.pop()
		}
	}
}
