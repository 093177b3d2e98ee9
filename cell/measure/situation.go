package measure

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/tenancy"
)

const (
	// PartiesMax limits each list of lanes in a Situation.
	PartiesMax = 10
	// IncidentsMax limits its incidents.
	IncidentsMax = 20

	// A lane counts as affected until no job has been late for calmSLOs times its SLO, clamped
	// to this range. Its SLO stays breached for longer, which would hide a mitigation's effect.
	calmSLOs         = 3
	calmMin, calmMax = 3 * time.Second, 30 * time.Second
	// relapseMax is the longest gap after which new lateness continues the same incident.
	relapseMax = time.Minute
	// leadMax limits how far an incident's onset may precede its first late job.
	leadMax = time.Hour
)

// Situation lists a cell's late lanes and largest slot holders as of the last round. Its size is
// independent of the number of tenants. Its lists of lanes are immutable.
type Situation struct {
	Incidents []Incident // the earliest first
	Nearest   []Party    // the lanes closest to breaching their SLO
	OwnDoing  []Party
	Floods    []Party // the largest backlog first

	victims bool // some affected lane was not already late through its own load
}

// Party is a lane in a Situation.
type Party struct {
	Standing

	Run       time.Duration  // of its jobs
	Unoffered cell.Operation // that it waits for
	rank      float64
	offers    uint64
	ended     int64 // late waits since the round before
	ownBefore bool  // it was late through its own load before it was affected
}

// Incident is a period in which lanes of a class were late for reasons outside their control.
type Incident struct {
	cause.Diagnosis

	Class cell.Class
	// From and To are the times of the first and last late job. Onset precedes the start of the
	// jobs that delayed them.
	Onset, From, To cell.Instant
	Over            bool
	Slots           int64 // that can run the jobs of the most affected lane
	Lanes, Late     int64 // affected lanes and late jobs
	// Affected and Holders are of the last round, or of the worst one when the incident is over.
	// The late jobs and the longest waits of Affected cover the whole incident.
	Affected, Holders []Party
	// Policies holds the initial parties' policies, before any mitigation.
	Policies []tenancy.TenantPolicy
	// Flooded is another cell whose backlog held slots that were due to the affected lanes. Its
	// tenants are not named here, because their deletion would not reach this cell.
	Flooded cell.ID

	ended  int64         // late waits
	named  cell.TenantID // the latest result of NoisyNeighbor
	tally  cause.Tally
	worst  *impact
	totals []laneTotal
}

// NoisyNeighbor returns the noisy neighbor. If slots are short and the verdict names nobody, it returns
// a flood that holds at least a quarter of them: its share may be fair, but others need the slots.
// A tenant stays named while it holds any slots.
func (x *Incident) NoisyNeighbor() cell.TenantID {
	// Tenants with short jobs that are late together wait for each other, and none is the cause.
	fellow := slices.ContainsFunc(x.Affected, func(h Party) bool {
		return h.Lane.Tenant == x.Neighbour && !h.Noisy && h.Run < h.Objective.Within
	})
	if x.Neighbour != "" && !fellow || !forSlots(x.Cause) {
		return x.Neighbour
	}
	for _, p := range x.Holders {
		same := func(h Party) bool { return h.Lane.Tenant == p.Lane.Tenant }
		large := p.Noisy && 4*p.Slots >= float64(x.Slots)
		if (large || p.Lane.Tenant == x.named) && !slices.ContainsFunc(x.Affected, same) {
			return p.Lane.Tenant
		}
	}
	return ""
}

func forSlots(c cause.Cause) bool { return c == cause.TooFewWorkers || c == cause.Neighbour }

// contended reports whether jobs waited because other jobs had the slots or a budget.
func contended(c cause.Cause) bool { return forSlots(c) || c == cause.Drained }

func lacksWorker(c cause.Cause) bool { return c == cause.NoWorker || c == cause.UnknownOperation }

// onlyContended reports whether jobs are late because of contention, and none because it
// lacks a worker. An incident of missing workers then gives way to a new one.
func (x *classRound) onlyContended() bool {
	lateFor := func(is func(cause.Cause) bool) bool {
		return slices.ContainsFunc(x.lanes, func(l *laneData) bool {
			return l.late > 0 && is(l.diagnosis.Cause)
		})
	}
	return lateFor(contended) && !lateFor(func(c cause.Cause) bool { return c == cause.NoWorker })
}

// relapses reports whether new lateness belongs to this incident.
func (x *Incident) relapses(now cell.Instant, v cause.Diagnosis) bool {
	same := x.Cause == v.Cause || forSlots(x.Cause) && forSlots(v.Cause)
	return same && now.Sub(x.To) <= relapseMax && cmp.Or(v.Neighbour, x.named) == x.named
}

// roundView is one round's view of the situation.
type roundView struct {
	harms             [2]impact
	holders           holders
	nearest, ownDoing []Party
	floods            []Party
	victims           bool
	use               SlotUse
}

// impact holds the affected lanes of one class in a round.
type impact struct {
	affected, holders     []Party
	lanes, ended, overdue int64
	slots                 int64 // that can run the jobs of the most affected lane
	first, last           cell.Instant
	tally                 cause.Tally
	flooded               cell.ID
}

// Situation returns the cell's situation.
func (c *Cell) Situation() Situation {
	s := c.situation
	s.Incidents = slices.Clone(s.Incidents)
	return s
}

// observeLane adds one active lane to the round's view.
func (r *Round) observeLane(l *lane, x *laneData, s *Standing) {
	p := Party{Standing: *s, Run: x.run, Unoffered: x.unoffered, offers: x.offers}
	seen, within := &r.seen, s.Objective.Within
	own := s.Lane.Class.Index()
	if borrowed := x.pool.lent[1-own]; borrowed > 0 && x.pool.ready[1-own] > 0 {
		p.Entitled *= 1 - float64(borrowed)/float64(x.pool.used[own]) // the other class wants them back
	}
	late := l.lateness != nil && r.followLateness(l.lateness, x, &p)
	seen.holders.add(&p)
	status := OnTime
	switch {
	case !s.Now.Broken || !late:
		if !s.Noisy && s.Now.OnTime+s.Ready > 0 {
			// Completed waits rank the lanes that have no waiting jobs.
			keepTop(&seen.nearest, &p, float64(1+s.Oldest+s.Longest/1000)/float64(within))
		}
	case p.Now.Cause.Own() || s.Noisy && s.Now.Cause == cause.Unknown:
		status = SelfDelayed
		l.lateness.uncounted = 0
		keepTop(&seen.ownDoing, &p, float64(s.Now.Late))
	default:
		status = Affected
		h := &seen.harms[s.Lane.Class.Index()]
		p.ended = l.lateness.uncounted
		keepTop(&h.affected, &p, float64(s.Now.Late))
		if first := r.began.Add(-max(0, s.Oldest-within)); h.lanes == 0 || first < h.first {
			h.first = first
		}
		h.lanes, h.last = h.lanes+1, max(h.last, l.lateness.lastLate)
		h.ended, h.overdue = h.ended+l.lateness.uncounted, h.overdue+s.Overdue
		l.lateness.uncounted, seen.victims = 0, seen.victims || !p.ownBefore
		h.tally.Add(s.Now.Diagnosis, s.Now.Late)
		h.flooded = cmp.Or(s.Account().NeighbourCell, h.flooded)
	}
	r.observeUse(l.activity, x, &p, status)
}

// followLateness reports whether a job of the lane was late recently.
//
// A flood stays classified as self-inflicted when workers fail. Otherwise it would hide the real
// victims as the most affected lane, and no mitigation would end the incident. It counts as
// affected only while nothing else reveals the outage.
func (r *Round) followLateness(t *lateness, x *laneData, p *Party) bool {
	if x.late > 0 {
		t.lastLate, t.uncounted = r.began, t.uncounted+max(0, x.late-p.Overdue)
	}
	if x.late == 0 && p.Now.Cause == cause.NoWorker && r.classes[p.Lane.Class.Index()].contentionOnly {
		t.lastLate = 0 // its incident is over, and it has no part in the next one
	}
	if r.began.Sub(t.lastLate) > min(max(calmMin, calmSLOs*p.Objective.Within), calmMax) {
		t.uncounted, t.own = 0, cause.Unknown
		return false
	}
	served := p.Slots > 0 && r.cell.Silent < r.cell.Slots
	switch c := p.Now.Cause; {
	case c == cause.OwnVolume, c == cause.OwnLimit, c == cause.Budget:
		t.own = c
	case c != cause.Fault && c != cause.NoWorker:
		t.own = cause.Unknown
	case t.own.Own() && (served || r.c.situation.victims):
		p.Now.Cause = t.own
	}
	p.ownBefore = t.own.Own()
	return true
}

// mistaken reports whether a flood was misclassified as affected, by a new leader or before an
// outage had other victims. The incident's start and counts then describe the flood.
func (x *Incident) mistaken(h *impact, ownDoing []Party) bool {
	unexplained := x.named == "" && x.Cause == cause.Unknown
	return !x.Over && slices.ContainsFunc(x.Affected, func(p Party) bool {
		return (unexplained && p.Now.Cause == cause.Unknown || p.ownBefore && h.lanes > 0) &&
			slices.ContainsFunc(ownDoing, func(o Party) bool { return o.Lane == p.Lane })
	})
}

// keepTop inserts p into a list of the PartiesMax highest positive ranks, if it qualifies.
func keepTop(top *[]Party, p *Party, rank float64) {
	i := len(*top)
	for i > 0 && (*top)[i-1].rank < rank {
		i--
	}
	p.rank = rank
	if rank > 0 && i < PartiesMax {
		*top = slices.Insert((*top)[:min(len(*top), PartiesMax-1)], i, *p)
	}
}

// conclude updates the cell's situation from the round.
func (r *Round) conclude() {
	s := &r.c.situation
	s.Nearest, s.OwnDoing, s.victims = r.seen.nearest, r.seen.ownDoing, r.seen.victims
	s.Floods = r.seen.floods
	for i, class := range cell.Classes() {
		h := r.seen.harms[i]
		s.Incidents = slices.DeleteFunc(s.Incidents, func(x Incident) bool {
			return x.mistaken(&h, s.OwnDoing) && x.Class == class
		})
		x := s.latest(class)
		if h.lanes == 0 {
			x.end()
			continue
		}
		if x != nil && x.Cause == cause.NoWorker && r.classes[i].contentionOnly &&
			contended(h.tally.Diagnosis().Cause) {
			x.end()
		}
		offers := h.affected[0].offers
		h.holders, h.slots = r.seen.holders.of(offers), r.cell.slotsOf(offers)
		if x == nil || x.Over && !x.relapses(r.began, h.tally.Diagnosis()) {
			if len(s.Incidents) == IncidentsMax {
				oldest := slices.IndexFunc(s.Incidents, func(x Incident) bool { return x.Over })
				s.Incidents = slices.Delete(s.Incidents, oldest, oldest+1)
			}
			s.Incidents = append(s.Incidents, r.begin(class, &h))
			x = s.latest(class)
		}
		x.follow(&h)
	}
}

func (s *Situation) latest(class cell.Class) *Incident {
	for i := len(s.Incidents) - 1; i >= 0; i-- {
		if s.Incidents[i].Class == class {
			return &s.Incidents[i]
		}
	}
	return nil
}

func (r *Round) begin(class cell.Class, h *impact) Incident {
	x := Incident{Class: class, From: h.first, worst: h}
	lead := calmMin
	for _, p := range slices.Concat(h.affected, h.holders) {
		lead = max(lead, 2*p.Run)
		if r.cell.Policy != nil {
			x.Policies = append(x.Policies, r.cell.Policy(p.Lane.Tenant))
		}
	}
	x.Onset = x.From.Add(-h.affected[0].Objective.Within - min(lead, leadMax))
	return x
}

func (x *Incident) follow(h *impact) {
	x.Over, x.To, x.Diagnosis = false, h.last, h.tally.Diagnosis()
	if x.Cause == cause.Neighbour {
		x.Flooded = h.flooded
	}
	listed := x.addTotals(h.affected)
	x.Lanes, x.Slots, x.Affected, x.Holders = h.lanes, h.slots, x.withTotals(h.affected), h.holders
	x.named = cmp.Or(x.NoisyNeighbor(), x.named)
	x.ended += h.ended
	x.Late = max(x.Late, h.lanes, listed, x.ended+h.overdue)
	x.tally.Add(x.Diagnosis, 1+h.ended+h.overdue)
	if h.lanes > x.worst.lanes || h.lanes == x.worst.lanes && h.overdue > x.worst.overdue {
		x.worst = h
	}
}

func (x *Incident) end() {
	if x != nil && !x.Over {
		x.Over, x.Diagnosis = true, x.tally.Diagnosis()
		x.Lanes, x.Slots, x.Holders = x.worst.lanes, x.worst.slots, x.worst.holders
		x.Affected = x.withTotals(x.worst.affected)
	}
}

// laneTotal is a lane's part of an incident.
type laneTotal struct {
	lane        cell.Lane
	ended, late int64
	longest     time.Duration
}

func (x *Incident) totalOf(lane cell.Lane) int {
	return slices.IndexFunc(x.totals, func(t laneTotal) bool { return t.lane == lane })
}

// addTotals adds a round to the totals of its most affected lanes, and returns the late jobs of all
// lanes that have one.
func (x *Incident) addTotals(affected []Party) (late int64) {
	const totalsMax = 10 * PartiesMax
	for _, p := range affected {
		i := x.totalOf(p.Lane)
		if i < 0 && len(x.totals) < totalsMax {
			i, x.totals = len(x.totals), append(x.totals, laneTotal{lane: p.Lane})
		}
		if i >= 0 {
			t := &x.totals[i]
			t.ended += p.ended
			t.late, t.longest = max(t.late, 1, t.ended+p.Overdue), max(t.longest, p.Longest)
		}
	}
	for _, t := range x.totals {
		late += t.late
	}
	return late
}

// withTotals returns the lanes with their figures for the whole incident, so that they add up to
// the incident's.
func (x *Incident) withTotals(affected []Party) []Party {
	affected = slices.Clone(affected)
	for k := range affected {
		if p, i := &affected[k], x.totalOf(affected[k].Lane); i >= 0 {
			p.Now.Late, p.Longest = x.totals[i].late, x.totals[i].longest
		}
	}
	slices.SortStableFunc(affected,
		func(a, b Party) int { return cmp.Compare(b.Now.Late, a.Now.Late) })
	return affected
}
