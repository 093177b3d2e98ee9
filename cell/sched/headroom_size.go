package sched

import (
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// This file turns a demand into the number of slots that its workers hold back.

// keptForMax limits how long slots are kept after the last short job.
const keptForMax = 24 * time.Hour

// separateSlotsMin is the number of slots from which one more idle slot costs little. Only then
// are slots held beside slow backlogs, and for newcomers in addition to short jobs.
const separateSlotsMin = 16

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

// holdTime returns how long a pool of this size holds slots after the last job that needed them.
func (s *Scheduler) holdTime(slots int64) time.Duration {
	if each := s.cfg.KeepFor; each == 0 || slots <= int64(keptForMax/each) {
		return time.Duration(slots) * each
	}
	return keptForMax
}

// holdsForQuiet reports whether slots are held for quiet tenants' long jobs.
func (s *Scheduler) holdsForQuiet() bool {
	batch := &s.cfg.Bulkheads[1]
	return batch.LendAfter > 0 && batch.StartWithin > 0
}
