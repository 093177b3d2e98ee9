package placement

import (
	"fmt"
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Signal says what makes a tenant a whale.
type Signal string

// The signals of whales.
const (
	SignalShare       Signal = "share"       // it is a large part of its cell's load
	SignalLimits      Signal = "limits"      // it reaches its limits every day
	SignalReservation Signal = "reservation" // no pooled cell can hold its reservation
)

// Verdict says what to do about a whale.
type Verdict string

// The verdicts.
const (
	VerdictWatch   Verdict = "watch"   // not for long enough yet
	VerdictPropose Verdict = "propose" // give it a dedicated cell
	VerdictReturn  Verdict = "return"  // it has one and could go back to the pool
)

// Whale is a tenant that is, or used to be, too large for the pool.
type Whale struct {
	Tenant cell.TenantID
	Cell   cell.ID // its home; empty for none
	// Its peak share of the cell's load; for VerdictReturn, of a pooled cell's capacity
	Share   float64
	Signal  Signal
	Since   cell.Instant // when the signal began; 0 if unknown
	Verdict Verdict
	Text    string
	// Small marks a tenant that reaches its limits but uses too little of its cell for a spare.
	Small bool
	// [Snapshot.Rebalance] sets Held to the reason why it plans no move for the whale, and NoCell
	// if the reason is that no dedicated cell can take it.
	Held   string
	NoCell bool
}

// Whales returns the tenants that are too large for the pool, and those that no longer need their
// dedicated cell, in ID order. It uses measurements and reservations. The thresholds provide
// hysteresis without state: becoming a whale takes hours or days, and returning takes a much lower
// load for longer.
func (s *Snapshot) Whales() []Whale {
	reservedByCell := make([]int64, len(s.cells))
	for i := range s.tenants {
		if t := &s.tenants[i]; t.seat() != none {
			reservedByCell[t.seat()] += min(AmountMax, max(0, int64(t.Reserved)))
		}
	}
	var whales []Whale
	for i := range s.tenants {
		t := &s.tenants[i]
		if t.going != none {
			continue
		}
		w := Whale{Tenant: t.ID}
		if t.home != none {
			w.Cell = s.cells[t.home].ID
		}
		var found bool
		if t.home != none && s.cells[t.home].Kind == KindDedicated {
			found = s.returns(t, reservedByCell, &w)
		} else {
			found = s.outgrows(t, reservedByCell, &w)
		}
		if found {
			whales = append(whales, w)
		}
	}
	return whales
}

// Spares returns the spare cells that a whale could claim now, in the order of their names.
func (s *Snapshot) Spares() (ids []cell.ID) {
	for i := range s.cells {
		if s.cells[i].free() {
			ids = append(ids, s.cells[i].ID)
		}
	}
	return ids
}

// outgrows checks for the signals of a whale. A signal that warrants a proposal takes precedence
// over one to watch.
func (s *Snapshot) outgrows(t *tenantState, reservedByCell []int64, w *Whale) bool {
	if len(t.class.open) > 0 && !s.fitsReservation(t, reservedByCell) {
		w.Signal, w.Verdict = SignalReservation, VerdictPropose
		w.Text = fmt.Sprintf("no pooled cell that it may use can reserve %s for it beside the "+
			"other reservations", t.Reserved)
		w.Share, _, _ = s.sharing(t)
		return true
	}
	share, hours, since := s.sharing(t)
	days, first := s.limited(t)
	w.Share = share
	bySharing := hours >= (WhaleHours+1)/2
	byLimits := days >= (whaleLimitedDays+1)/2
	switch {
	case hours >= WhaleHours, bySharing && days < whaleLimitedDays:
		w.Signal, w.Since, w.Verdict = SignalShare, since, whaleVerdict(hours, WhaleHours)
		w.Text = fmt.Sprintf("has had at least %.0f %% of the load of %s for %d consecutive "+
			"hours (the whale threshold is %d)%s",
			whaleShare*100, w.Cell, hours, WhaleHours, s.cfg.Hour.note())
	case byLimits:
		w.Signal, w.Since, w.Verdict = SignalLimits, first, whaleVerdict(days, whaleLimitedDays)
		w.Small = share < whaleShare
		w.Text = fmt.Sprintf("reached its limits on %d consecutive days (the whale threshold is "+
			"%d)%s", days, whaleLimitedDays, s.cfg.Hour.note())
	default:
		return false
	}
	return true
}

func whaleVerdict(lasted, enough int) Verdict {
	if lasted >= enough {
		return VerdictPropose
	}
	return VerdictWatch
}

// fitsReservation reports whether a pooled cell can hold the tenant's reservation alongside its
// others.
func (s *Snapshot) fitsReservation(t *tenantState, reservedByCell []int64) bool {
	if t.Reserved <= 0 {
		return true
	}
	for _, i := range t.class.open {
		others := reservedByCell[i]
		if t.home == int(i) {
			others -= int64(t.Reserved)
		}
		if int64(t.Reserved) <= int64(s.cells[i].bound.Compute)-others {
			return true
		}
	}
	return false
}

// sharing returns the tenant's peak share of its cell's load in the last 24 hours, and the length
// and start of its longest run above whaleShare.
func (s *Snapshot) sharing(t *tenantState) (share float64, hours int, since cell.Instant) {
	if t.home == none {
		return 0, 0, 0
	}
	c := &s.cells[t.home]
	now := s.cfg.Hour.Of(s.now)
	run, profile := 0, s.profile(t.ID)
	for hour := max(1, now-HoursPerDay); hour < now; hour++ {
		slot := &profile.Hours[hour%HoursPerDay]
		of := 0.0
		if slot.Hour == hour {
			used := slot.Average
			if !s.returned[t.ID] {
				used = used.Max(slot.P95)
			}
			// A slot remembers earlier days, and the day's peak does not.
			if day := &profile.Days[hour/HoursPerDay%DaysKept]; day.Day == hour/HoursPerDay {
				used = used.Min(day.Peak)
			}
			of = c.shareOf(used, int(hour%HoursPerDay))
		}
		share = max(share, of)
		if of < whaleShare {
			run = 0
			continue
		}
		run++
		if run > hours {
			hours, since = run, s.cfg.Hour.instantOf(hour-int64(run)+1)
		}
	}
	return share, hours, since
}

// shareOf returns the largest share that l is of the cell's load in an hour, over the resources of
// which it is at least whaleFloor of the capacity.
func (c *cellState) shareOf(l Load, hour int) float64 {
	share := 0.0
	for r := range resources {
		n, all := float64(l.amount(r)), float64(c.settled[hour].amount(r))
		if n > 0 && all > 0 && n*c.inverse[r] >= whaleFloor {
			share = max(share, min(1, n/all))
		}
	}
	return share
}

// limited returns the number and start of the consecutive days, up to today or yesterday, on which
// the tenant reached its limits.
func (s *Snapshot) limited(t *tenantState) (days int, first cell.Instant) {
	today, profile := s.cfg.Hour.Of(s.now)/HoursPerDay, s.profile(t.ID)
	hit := func(day int64) bool {
		if day <= 0 {
			return false
		}
		d := &profile.Days[day%DaysKept]
		return d.Day == day && d.Limited > 0
	}
	day := today
	if !hit(day) {
		day--
	}
	for ; days < DaysKept && hit(day); day-- {
		days++
		first = s.cfg.Hour.instantOf(day * HoursPerDay)
	}
	return days, first
}

// returns reports whether a tenant with a dedicated cell has been small long enough to return to
// the pool.
func (s *Snapshot) returns(t *tenantState, reservedByCell []int64, w *Whale) bool {
	pool, profile := s.smallest(t), s.profile(t.ID)
	since := s.cfg.Hour.Of(s.now)/HoursPerDay - int64(s.cfg.ReturnDays)
	long := time.Duration(s.cfg.ReturnDays) * HoursPerDay * s.cfg.Hour.Length()
	if pool == (Load{}) || t.Since.Add(long) > s.now || since <= 0 || !s.fitsReservation(t, reservedByCell) {
		return false
	}
	for day := since; day < since+int64(s.cfg.ReturnDays); day++ { // whole days: today is not over
		d := &profile.Days[day%DaysKept]
		if d.Day != day || d.Limited > 0 {
			return false
		}
		w.Share = max(w.Share, d.Peak.Dominant(pool))
	}
	today := &profile.Days[(since+int64(s.cfg.ReturnDays))%DaysKept]
	if today.Day == since+int64(s.cfg.ReturnDays) {
		w.Share = max(w.Share, today.Peak.Dominant(pool))
	}
	if w.Share >= returnShare || float64(t.Reserved) >= returnShare*float64(pool.Compute) {
		return false
	}
	w.Signal, w.Verdict, w.Since = SignalShare, VerdictReturn, s.cfg.Hour.instantOf(since*HoursPerDay)
	days := "days"
	if s.cfg.ReturnDays == 1 {
		days = "day"
	}
	w.Text = fmt.Sprintf("would have used at most %.1f %% of the smallest pooled cell for %d "+
		"%s, and reached no limit%s", w.Share*100, s.cfg.ReturnDays, days, s.cfg.Hour.note())
	if t.Rules.Cell != "" {
		w.Text += "; its rules name " + string(t.Rules.Cell)
	}
	return true
}

// smallest returns the least capacity, resource by resource, of the open pooled cells that have the
// labels that a tenant requires, whatever cell its rules name; 0 when there is none.
func (s *Snapshot) smallest(t *tenantState) Load {
	least := Load{Compute: math.MaxInt64, Jobs: math.MaxInt64, Bytes: math.MaxInt64}
	found := false
	for i := range s.cells {
		c := s.cells[i].Cell
		if c.Kind != KindPooled || static(Rules{Require: t.Rules.Require}, c) != feasible {
			continue
		}
		found = true
		least = least.Min(scored(c))
	}
	if !found {
		return Load{}
	}
	return least
}
