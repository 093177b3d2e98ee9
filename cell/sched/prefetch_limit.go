package sched

import (
	"slices"
	"time"
)

// A worker starts a prefetched job in its next free slot, which may belong to the floor. Without
// prefetch, a large tenant's instant jobs would run one per slot and commit. Such a job is
// therefore granted with a limit: the worker keeps it waiting until it can take over one of its
// tenant's slots. If those jobs hang, the worker returns the waiting ones after a second.

const (
	// loneRunMax replaces prefetchedRunMax while a backlog has shared workers to itself. The SDKs'
	// shared workers offer no prefetch for longer jobs.
	loneRunMax = 250 * time.Millisecond
	// loneLoadMax is the small tenants' load up to which that is the case, in slots.
	loneLoadMax = 0.001
)

// workerTenant identifies a tenant's jobs on one worker.
type workerTenant struct {
	worker Worker
	tenant *tenant
}

// limitedUse counts a large tenant's leases on a worker that honors limits.
type limitedUse struct {
	slots   int64 // those that may run at once
	waiting int64 // the others
}

// mayWaitForOwnSlot reports whether a large tenant's job may be prefetched with a limit. Other
// tenants' jobs may queue behind it, so all such jobs must be expected to start very soon.
func (s *Scheduler) mayWaitForOwnSlot(j *job, ask Ask, c *workerPool) bool {
	use := c.limited[workerTenant{ask.Worker, j.owner}]
	ran, _ := s.typical(j.owner, j.group.queue.operation)
	return ask.HonorsLimit && use.slots > 0 && !s.runsLong(ask.Offer) &&
		s.briefEnough(ran, ask.Offer) &&
		ran*time.Duration(use.waiting) <= prefetchedRunMax*time.Duration(use.slots)
}

// briefEnough reports whether jobs of a run time may be prefetched with a limit. That saves each a
// round trip, but may delay another tenant's job by one run time.
func (s *Scheduler) briefEnough(ran time.Duration, set OfferID) bool {
	if ran <= prefetchedRunMax {
		return true
	}
	if ran > loneRunMax || s.shared.sets>>set&1 == 0 || s.backlogsAway() > 0 {
		return false
	}

	return !slices.ContainsFunc(s.headroom.demands, func(d *demand) bool {
		return (d.who.both|d.who.one)>>set&1 == 1 && s.loadOn(d.who) > loneLoadMax
	})
}

// beginLimit counts a lease that its pool and its tenant have counted, and returns the value of
// [Grant.TenantSlotsMax].
func (s *Scheduler) beginLimit(le *lease, ask Ask) int64 {
	c, t := le.pool, le.job.owner
	switch {
	case c == nil || !le.measured || !t.large:
		return 0
	case !ask.HonorsLimit:
		return ask.Worker.Slots // this restricts nothing, but asks the worker to declare itself
	}

	key := workerTenant{le.worker, t}
	use := c.limited[key]
	if ask.limited {
		use.waiting++
		c.count(le.worker, leaseCounts{waiting: 1}, 1)
	} else {
		use.slots++
	}

	if c.limited == nil {
		c.limited = map[workerTenant]limitedUse{}
	}
	c.limited[key], le.limited = use, true
	t.holder.limited++

	ran, known := s.typical(t, s.offers.latest(le.job.operation))
	switch {
	case ask.limited:
		return use.slots
	case known && s.briefEnough(ran, ask.Offer):
		// Its response may be overtaken by one whose jobs fill the tenant's slots. The tenant's
		// uncounted leases may run on this worker too.
		return use.slots + int64(t.held) - t.holder.limited
	}
	return 0
}

// endLimit must be called before a lease leaves its pool. A waiting lease takes over its slot.
func (s *Scheduler) endLimit(le *lease) {
	if !le.limited {
		return
	}

	c, key := le.pool, workerTenant{le.worker, le.job.owner}
	use := c.limited[key]
	if use.waiting > 0 {
		use.waiting--
		c.count(le.worker, leaseCounts{waiting: 1}, -1)
	} else {
		use.slots--
	}

	c.limited[key], le.limited = use, false
	key.tenant.holder.limited--
	if use.slots == 0 {
		delete(c.limited, key)
	}
}

// Limitable reports whether a worker may receive a job with a limit.
func (qy Query) Limitable(ask Ask) bool {
	c := qy.s.workerPoolOf(ask.Offer, ask.Classes)
	return ask.HonorsLimit && c != nil && c.byWorker[ask.Worker].large > 0
}

// limitable returns the offer sets whose workers may receive a job with a limit, although no job
// may have a free slot.
func (s *Scheduler) limitable() (sets uint64) {
	for c := range s.livePools {
		if len(c.limited) > 0 && s.waiting > 0 && !s.runsLong(c.offer) {
			sets |= 1 << c.offer
		}
	}
	return sets
}
