package measure

import (
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/census"
)

// This file takes the cell's census. It changes no cause and no SLO.

const (
	// lateMin is how long a lane's jobs must keep being late. Many tenants submit a burst at the
	// same moment, such as the full hour.
	lateMin = 15 * time.Second
	// rejectedMin is the number of rejected jobs from which a cell counts tenants that cannot submit.
	// Fewer may be somebody's typos.
	rejectedMin = 10
	// OutsidersMax limits the rejected tenants that the census follows although the cell does not
	// have them. Further ones are not counted.
	OutsidersMax = 2048
)

// rejectedTenants holds the tenants that had a rejection within census.RejectionWindow.
type rejectedTenants map[cell.TenantID]*census.Rejections

func (all rejectedTenants) of(id cell.TenantID) *census.Rejections {
	if all[id] == nil {
		all[cell.TenantID(strings.Clone(string(id)))] = &census.Rejections{}
	}
	return all[id]
}

// NoteRejected counts rejected submissions for the census. The tenant may be missing or have no
// cell, and is empty if the submissions named none.
func (c *Cell) NoteRejected(id cell.TenantID, reason, message string, jobs int64) {
	switch {
	case c.source.Serves(cell.Lane{Tenant: id, Class: cell.ClassInteractive}):
		c.rejecting.of(c.tenant(id).id).Note(c.now, reason, message, jobs)
	case c.source.Serves(cell.Lane{Tenant: id, Class: cell.ClassBatch}):
		// Only one of its cells counts a split tenant.
	case len(c.outsiders) < OutsidersMax || c.outsiders[id] != nil:
		c.outsiders.of(id).Note(c.now, reason, message, jobs)
	}
}

// isActive reports whether a lane has jobs that are ready or running, or has lately had new ones. Old
// jobs that are scheduled for later do not count.
func (a *activity) isActive(now cell.Instant) bool {
	// A high rate takes longer than the window to decay.
	submitting := a.recentJobs() >= 1 && now.Sub(a.busy) < census.Window
	hadNewJobs := submitting || now.Sub(a.newest) < census.Window
	return hadNewJobs || a.ready > 0 || a.slots > 0
}

// collectCensus copies what the census needs of a lane.
func (data *laneData) collectCensus(a *activity, s *LaneSample) {
	const finishesMin = 0.001 // one attempt, a little over a minute ago
	data.fullKey, data.finishing = s.FullKey, a.load.finishes > finishesMin
}

// lateRun is an unbroken series of rounds in which a lane missed its SLO.
type lateRun struct {
	since   cell.Instant // or 0
	counted bool
	key     string // the concurrency key that its oldest job last waited for
}

// followRun decides whether the census counts a lane as late.
func (l *lateness) followRun(data *laneData, s *Standing, bySLO Status) {
	if bySLO == OnTime {
		l.run = lateRun{}
		return
	}

	if l.run.since == 0 {
		l.run.since = l.lastLate
	}
	if data.fullKey != "" {
		l.run.key = data.fullKey
	}
	l.run.counted = l.lastLate.Sub(l.run.since) >= lateMin && !worksOffBatch(data, s)
}

// worksOffBatch reports whether a lane is getting through a burst of batch work as fast as its share
// or its limits allow, which is the purpose of that class.
func worksOffBatch(data *laneData, s *Standing) bool {
	why, load := s.Now.Cause, &data.judged.Load
	if s.Lane.Class != cell.ClassBatch || !containsFlood(why) {
		return false
	}

	// A backlog that keeps growing behind a concurrency key is no burst.
	stillArriving := load.Surged(0) && why != cause.ConcurrencyKey
	progresses := data.used > floodSlotsMin || data.finishing
	return data.ready == 0 || (progresses && (load.Shrinking() || stillArriving))
}

// containsFlood reports whether a tenant can cause a delay simply by submitting too much. A flood's
// cause is unknown after an election.
func containsFlood(r cause.Reason) bool {
	return r == cause.OwnVolume || r == cause.Unknown || r == cause.Throttled || r.TenantLimit()
}

// countTenant adds a tenant to the round's census. Its lateness is that of the round before.
func (r *Round) countTenant(t *tenant) {
	now, rejections := r.c.now, r.c.rejecting[t.id]
	active := rejections != nil
	var accepted [2]float64
	for i := range t.lanes {
		if a := t.lanes[i].activity; a != nil {
			active, accepted[i] = active || a.isActive(now), a.recentJobs()
		}
	}
	if !active {
		return
	}

	r.seen.census.Active++
	if rejections != nil && rejections.Block(now, accepted[0], accepted[1]) {
		r.countRejected(t.id, rejections)
		return
	}

	for i := range t.lanes {
		if l := &t.lanes[i]; l.activity != nil && l.lateness != nil && l.lateness.run.counted {
			r.countLate(t.id, l)
			return
		}
	}
}

func (r *Round) countRejected(id cell.TenantID, rejections *census.Rejections) {
	trouble := rejections.Trouble
	trouble.Plan = string(r.c.source.Plan(id))
	r.seen.rejected += rejections.Total
	r.seen.census.Add(trouble, 1, census.Example{Tenant: id, Detail: rejections.Message})
}

func (r *Round) countLate(id cell.TenantID, l *lane) {
	account, run := l.lateness.account, l.lateness.run
	if account == nil {
		account = &cause.Account{}
	}

	ownLimit := containsFlood(account.Cause) && !l.activity.limits.holdUsualLoad(account.Cause)
	r.seen.census.Add(census.Trouble{
		Reason: account.Cause.String(), OwnLimit: ownLimit, Since: run.since,
		Plan: string(r.c.source.Plan(id)), Operation: string(account.Operation),
		ConcurrencyKey: run.key,
	}, 1, census.Example{Tenant: id})
}

// expireRejections forgets a tenant's rejections once they have stopped.
func (c *Cell) expireRejections(id cell.TenantID) {
	if rejections := c.rejecting[id]; rejections != nil && !rejections.Active(c.now) {
		delete(c.rejecting, id)
	}
}

// concludeCensus adds the tenants that the cell does not have, and returns the round's census.
func (r *Round) concludeCensus() census.Census {
	c, count := r.c, &r.seen.census
	for _, g := range count.Groups {
		for _, e := range g.Examples {
			if c.byID[e.Tenant] == nil {
				count.Forget(e.Tenant) // it was deleted during the round
			}
		}
	}

	for id, rejections := range c.outsiders { // order-free: a census sorts its groups and examples
		arrived := c.source.Serves(cell.Lane{Tenant: id, Class: cell.ClassInteractive})
		if arrived || !rejections.Active(c.now) {
			delete(c.outsiders, id)
			continue
		}
		count.Active++
		r.countRejected(id, rejections)
	}

	if r.seen.rejected < rejectedMin {
		count.Groups = slices.DeleteFunc(count.Groups, func(g census.Group) bool { return g.Rejected })
	}
	return *count
}
