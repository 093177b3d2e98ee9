package placement

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
)

// The usual whale never strains its cell. It is just much larger than its neighbors, day after day.
// This file finds it by the signals jobs and workers, which compare daily totals instead of peaks.
//
// Suppose that acme starts 3 jobs a second, and each of its seven neighbors starts 1. That is far
// from the cell's capacity. But acme has 30 % of the jobs and three times its neighbors' average,
// so it is watched on the third such day, and proposed on the fourth. In a cell of five tenants
// that start 3 each, every one has 20 %, but none leads the others, so none is a whale.

// steadyDays is the number of consecutive UTC days on which a steady whale must be large. The first
// and the last are usually partial, so together they last about whaleDays. No import of up to two
// days touches that many.
const steadyDays = whaleDays + 1

// whaleByJobs finds a tenant that has whaleShare of its cell's jobs and whaleJobRateMin every day.
func (s *Snapshot) whaleByJobs(tenant *tenantState) (Whale, bool) {
	if tenant.home == none || tenant.usual[byJobs] == 0 {
		return Whale{}, false
	}

	// A tenant without neighbors already has a cell to itself.
	home := &s.cells[tenant.home]
	if len(home.tenants) == 1 {
		return Whale{}, false
	}

	peakShare := 0.0
	run := s.streakOf(tenant, func(day *DaySample) bool {
		all := s.daily[tenant.home][day.Day%DaysKept].started
		share := float64(day.Started) / max(1, all.total)

		busy := s.jobRate(day) >= whaleJobRateMin
		large := share >= whaleShare && busy && all.exceedsOthers(day.Started, whaleLead)
		if large {
			peakShare = max(peakShare, share)
		}
		return large
	})
	if watched := run.days >= steadyDays-1; !watched {
		return Whale{}, false
	}

	text := fmt.Sprintf("has started %.1f jobs a second, at least %.0f %% of the jobs of %s, "+
		"for %d days (the whale threshold is %d)%s",
		s.jobRate(&run.total), whaleShare*100, home.ID, run.elapsed(), whaleDays, s.cfg.Hour.note())
	return Whale{
		Share:   peakShare,
		Signal:  SignalJobs,
		Since:   run.since,
		Verdict: whaleVerdict(run.days, steadyDays),
		Text:    text,
	}, true
}

// jobRate returns the average jobs a second in the counted hours of a day.
func (s *Snapshot) jobRate(day *DaySample) float64 {
	return s.cfg.Hour.PerSecond(day.Started) / float64(max(1, day.Hours))
}

// whaleByWorkers finds a tenant that has whaleShare of the pool's slot time and whaleFloor of its
// slots every day. It is compared with the whole pool, because floating workers serve every cell.
func (s *Snapshot) whaleByWorkers(tenant *tenantState, poolSlots float64) (Whale, bool) {
	slotsMin := whaleFloor * poolSlots
	alone := len(s.tenants) == 1
	peakTooLow := float64(tenant.peak.Compute) < slotsMin // then its profile need not be read
	if tenant.home == none || alone || poolSlots == 0 || peakTooLow {
		return Whale{}, false
	}

	peakShare := 0.0
	run := s.streakOf(tenant, func(day *DaySample) bool {
		averageTooLow := float64(day.Compute) < slotsMin*float64(day.Hours)
		if day.Hours == 0 || averageTooLow {
			return false
		}

		all := s.poolSlotTime(day.Day)
		share := float64(day.Compute) / all.total
		peakShare = max(peakShare, share)
		return share >= whaleShare && all.exceedsOthers(day.Compute, whaleLead)
	})
	if run.days < steadyDays {
		return Whale{}, false
	}

	slots := float64(run.total.Compute) / float64(run.total.Hours) / cell.Unit
	text := fmt.Sprintf("has held %.1f slots, at least %.0f %% of the pool's slot time, "+
		"for %d days (the whale threshold is %d)%s",
		slots, whaleShare*100, run.elapsed(), whaleDays, s.cfg.Hour.note())
	return Whale{
		Share:   peakShare,
		Signal:  SignalWorkers,
		Since:   run.since,
		Verdict: VerdictPropose,
		Text:    text,
		Small:   true, // it would hold the same workers in a spare
	}, true
}

// poolSlots returns the slots that can run the jobs of pooled cells.
func (s *Snapshot) poolSlots() (slots float64) {
	for i := range s.cells {
		c := &s.cells[i]
		pooled := c.Kind == KindPooled

		// Floating workers are measured in equal parts for each cell that they serve, so the parts
		// of spares count too.
		servesPool := pooled || !c.PinnedWorkers

		switch {
		case c.Measured > 0 && servesPool:
			slots += float64(c.Measured)
		case pooled && !c.Unstaffed: // its workers have not been measured yet
			slots += float64(scoringCapacity(c.Cell).Compute)
		}
	}
	return slots
}

// poolSlotTime returns the slot time of all pooled cells on a day, as DaySample.Compute counts it.
func (s *Snapshot) poolSlotTime(date int64) (pool usage) {
	for i := range s.cells {
		if s.cells[i].Kind == KindPooled {
			part := s.daily[i][date%DaysKept].compute
			pool.total += part.total
			pool.users += part.users
			pool.largest = max(pool.largest, part.largest)
		}
	}
	return pool
}

// today returns the current UTC day, counted from the Unix epoch.
func (s *Snapshot) today() int64 { return s.cfg.Hour.Of(s.now) / HoursPerDay }

// streak is a run of consecutive days that ends today or yesterday.
type streak struct {
	days  int
	since cell.Instant
	total DaySample // the sums of Hours, Started and Compute
}

// elapsed returns the streak's length for messages. Its first and last day count as one.
func (run *streak) elapsed() int { return run.days - 1 }

// streakOf returns the tenant's latest run of days that satisfy large.
func (s *Snapshot) streakOf(tenant *tenantState, large func(*DaySample) bool) (run streak) {
	profile, today := s.profile(tenant.ID), s.today()

	for date := today; date > max(0, today-DaysKept); date-- {
		day := &profile.Days[date%DaysKept]
		extends := day.Day == date && large(day)

		// Today is unfinished, so it can extend a run but does not end one.
		if !extends && date == today {
			continue
		}
		if !extends {
			break
		}

		run.days++
		run.since = s.cfg.Hour.instantOf(date * HoursPerDay)
		run.total.Hours += day.Hours
		run.total.Started += day.Started
		run.total.Compute += day.Compute
	}
	return run
}

// dailyLoad is the total of a cell's tenants on each of the last DaysKept days, by day modulo
// DaysKept. A tenant's whole history counts in its present home.
type dailyLoad [DaysKept]struct{ started, compute usage }

// add counts a tenant's days. A profile keeps an old day until it is overwritten, so each is
// checked against today.
func (l *dailyLoad) add(profile *Profile, today int64) {
	for i := range profile.Days {
		day := &profile.Days[i]
		if recent := day.Day > today-DaysKept && day.Day <= today; recent {
			l[i].started.add(day.Started)
			l[i].compute.add(day.Compute)
		}
	}
}

// usage is the total of one measure over the tenants that used any. Idle tenants are left out,
// because they would make any active one look far above the average.
type usage struct {
	total, users float64
	largest      int64
}

func (u *usage) add(amount int64) {
	if amount > 0 {
		u.total += float64(amount)
		u.users++
		u.largest = max(u.largest, amount)
	}
}

// exceedsOthers reports whether an amount that is part of the total is at least factor times the
// average of the other users. It does not divide, and so is true if there are no others.
func (u usage) exceedsOthers(amount int64, factor float64) bool {
	others, othersTotal := u.users-1, u.total-float64(amount)
	return float64(amount)*others >= factor*othersTotal
}
