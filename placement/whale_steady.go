package placement

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
)

// steadyDays is the number of consecutive UTC days on which a steady whale must be large. The first
// and the last are usually partial, so together they last about whaleDays. No import of up to two
// days touches that many.
const steadyDays = whaleDays + 1

// dailyLoad is the total of a cell's tenants on each of the last DaysKept days, by day modulo
// DaysKept. A tenant's whole history counts in its present home.
type dailyLoad [DaysKept]struct{ started, compute usage }

// usage is the total of one measure over the tenants that used any.
type usage struct{ total, users float64 }

func (u *usage) add(amount int64) {
	if amount > 0 {
		u.total += float64(amount)
		u.users++
	}
}

// exceedsOthers reports whether an amount that is part of the total is at least factor times the
// average of the other users.
func (u usage) exceedsOthers(amount int64, factor float64) bool {
	return float64(amount)*(u.users-1) >= factor*(u.total-float64(amount))
}

func (l *dailyLoad) add(p *Profile, today int64) {
	for i := range p.Days {
		if d := &p.Days[i]; d.Day > today-DaysKept && d.Day <= today {
			l[i].started.add(d.Started)
			l[i].compute.add(d.Compute)
		}
	}
}

func (s *Snapshot) today() int64 { return s.cfg.Hour.Of(s.now) / HoursPerDay }

// streak is a run of consecutive days that ends today or yesterday.
type streak struct {
	days  int
	since cell.Instant
	total DaySample // the sums of Hours, Started and Compute
}

// streakOf returns the tenant's latest run of days that satisfy large. Today is unfinished, so it can
// extend a run but does not end one.
func (s *Snapshot) streakOf(t *tenantState, large func(*DaySample) bool) (run streak) {
	profile, today := s.profile(t.ID), s.today()
	for day := today; day > max(0, today-DaysKept); day-- {
		d := &profile.Days[day%DaysKept]
		if d.Day != day || !large(d) {
			if day == today {
				continue
			}
			break
		}

		run.days++
		run.since = s.cfg.Hour.instantOf(day * HoursPerDay)
		run.total.Hours += d.Hours
		run.total.Started += d.Started
		run.total.Compute += d.Compute
	}
	return run
}

// jobRate returns the average jobs a second in the counted hours of a day.
func (s *Snapshot) jobRate(d *DaySample) float64 {
	return s.cfg.Hour.PerSecond(d.Started) / float64(max(1, d.Hours))
}

// sendsMostJobs finds the usual whale, which has whaleShare of its cell's jobs and whaleJobRateMin
// every day. A tenant without neighbors already has a cell to itself.
func (s *Snapshot) sendsMostJobs(t *tenantState) (w Whale, found bool) {
	if t.home == none || t.usual[byJobs] == 0 || len(s.cells[t.home].tenants) == 1 {
		return Whale{}, false
	}

	run := s.streakOf(t, func(d *DaySample) bool {
		all := s.daily[t.home][d.Day%DaysKept].started
		share := float64(d.Started) / max(1, all.total)
		large := share >= whaleShare && s.jobRate(d) >= whaleJobRateMin &&
			all.exceedsOthers(d.Started, whaleLead)
		if large {
			w.Share = max(w.Share, share)
		}
		return large
	})
	if run.days < steadyDays-1 {
		return Whale{}, false
	}

	w.Signal, w.Since, w.Verdict = SignalJobs, run.since, whaleVerdict(run.days, steadyDays)
	w.Text = fmt.Sprintf("has started %.1f jobs a second, at least %.0f %% of the jobs of %s, for %d "+
		"days (the whale threshold is %d)%s", s.jobRate(&run.total), whaleShare*100,
		s.cells[t.home].ID, run.days-1, whaleDays, s.cfg.Hour.note())
	return w, true
}

// wouldSendMostJobs is the measure of sendsMostJobs for a tenant in a dedicated cell: it reports
// whether its jobs of a day would have come near the thresholds in a pooled cell.
func (s *Snapshot) wouldSendMostJobs(d *DaySample, pooled int32) bool {
	all := s.daily[pooled][d.Day%DaysKept].started
	all.add(d.Started)

	hasNeighbors := len(s.cells[pooled].tenants) > 0
	return hasNeighbors && s.jobRate(d) >= returnJobRate &&
		float64(d.Started) >= returnShare*all.total && all.exceedsOthers(d.Started, returnLead)
}

// poolSlots returns the slots that can run the jobs of pooled cells. Floating workers are measured
// in equal parts for each cell that they serve, so the parts of spares count too.
func (s *Snapshot) poolSlots() (slots float64) {
	for i := range s.cells {
		switch c := &s.cells[i]; {
		case c.Measured > 0 && (c.Kind == KindPooled || !c.PinnedWorkers):
			slots += float64(c.Measured)
		case c.Kind == KindPooled && !c.Unstaffed:
			slots += float64(scored(c.Cell).Compute)
		}
	}
	return slots
}

// poolSlotTime returns the slot time of all pooled cells on a day, in the unit of DaySample.Compute.
func (s *Snapshot) poolSlotTime(day int64) (pool usage) {
	for i := range s.cells {
		if s.cells[i].Kind == KindPooled {
			part := s.daily[i][day%DaysKept].compute
			pool.total += part.total
			pool.users += part.users
		}
	}
	return pool
}

// holdsWorkers finds a tenant that has whaleShare of the pool's slot time and whaleFloor of its
// slots every day. It would hold the same workers in a spare, so it needs a cell that an operator
// has prepared.
func (s *Snapshot) holdsWorkers(t *tenantState, poolSlots float64) (w Whale, found bool) {
	slotsMin := whaleFloor * poolSlots
	alone := len(s.tenants) == 1
	if t.home == none || alone || poolSlots == 0 || float64(t.top.Compute) < slotsMin {
		return Whale{}, false
	}

	run := s.streakOf(t, func(d *DaySample) bool {
		if d.Hours == 0 || float64(d.Compute) < slotsMin*float64(d.Hours) {
			return false
		}

		all := s.poolSlotTime(d.Day)
		share := float64(d.Compute) / all.total
		w.Share = max(w.Share, share)
		return share >= whaleShare && all.exceedsOthers(d.Compute, whaleLead)
	})
	if run.days < steadyDays {
		return Whale{}, false
	}

	slots := float64(run.total.Compute) / float64(run.total.Hours) / cell.Unit
	w.Signal, w.Since, w.Verdict, w.Small = SignalWorkers, run.since, VerdictPropose, true
	w.Text = fmt.Sprintf("has held %.1f slots, at least %.0f %% of the pool's slot time, for %d days "+
		"(the whale threshold is %d)%s", slots, whaleShare*100, run.days-1, whaleDays,
		s.cfg.Hour.note())
	return w, true
}
