package admit

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func billedOn(day int64) *tenancy.TenantPolicy {
	p := &tenancy.TenantPolicy{Quotas: "jobs=3,per=month,zone=9h"}
	p.Terms.Set(tenancy.TermBillingDay, day)
	return p
}

// Every billing day is tried on every day of two years, against a walk through the calendar.
func TestMonthsEndOnTheBillingDay(t *testing.T) {
	zone := hoursEast("9h")
	for day := 1; day <= 31; day++ {
		var used *engine.Usage
		var jobs int64
		begins := func(at time.Time) bool {
			return at.Day() == day || at.Day() < day && at.AddDate(0, 0, 1).Day() == 1
		}
		for at := time.Date(2027, 1, 1, 0, 0, 0, 0, zone); at.Year() < 2029; at = at.AddDate(0,
			0, 1) {
			end := at.AddDate(0, 0, 1)
			for !begins(end) {
				end = end.AddDate(0, 0, 1)
			}
			jobs++
			if begins(at) {
				jobs = 1
			}
			used = submitAt(billedOn(int64(day)), at, used)
			last := PeriodEnd(cell.InstantOf(at.AddDate(0, 0, 1))-1, tenancy.PeriodMonth, day, zone)
			c := used.Counts[0]
			if c.Until != cell.InstantOf(end) || last != c.Until || c.Used[1] != jobs {
				t.Fatalf("day %d at %v: %+v, want %d jobs until %v", day, at, c, jobs, end)
			}
		}
	}
}

func TestChangeOfTheBillingDay(t *testing.T) {
	at := func(month time.Month, day int) time.Time {
		return time.Date(2027, month, day, 0, 0, 0, 0, hoursEast("9h"))
	}
	for name, c := range map[string]struct {
		from, to          int64
		began, now, until time.Time
		kept              bool
	}{
		"ahead":            {0, 15, at(5, 2), at(5, 10), at(5, 15), true},
		"today":            {0, 15, at(5, 2), at(5, 15), at(6, 15), false},
		"before the usage": {0, 15, at(5, 20), at(5, 25), at(6, 15), true},
		"seen late":        {0, 15, at(5, 20), at(6, 3), at(6, 15), true},
		"removed":          {15, 0, at(5, 16), at(5, 20), at(6, 1), true},
		"a day earlier":    {16, 15, at(5, 16), at(5, 20), at(6, 15), true},
		"a short month":    {28, 31, at(2, 1), at(2, 27), at(2, 28), true},
	} {
		var used *engine.Usage
		for range 3 {
			used = submitAt(billedOn(c.from), c.began, used)
		}
		after := submitAt(billedOn(c.to), c.now, used)
		want := map[bool]int64{true: 4, false: 1}[c.kept]
		// In a migration, each cell's copy is merged with one from before the change.
		for _, merged := range []*engine.Usage{after, after.Merged(used), used.Merged(after)} {
			q := newQuota(billedOn(c.to).Quotas.List()[0], billedOn(c.to), hoursEast)
			u, now, left := merged.Clone(), cell.InstantOf(c.now), c.until.Sub(c.now)
			q.followBillingDay(&u)
			q.advance(now, &u)
			got, full := q.standing(now, &u.Counts[0]),
				q.check(now, &u.Counts[0], Demand{Class: cell.ClassBatch}, false).Err
			if got.Used != want || got.Reset != left || (full != nil) != c.kept ||
				c.kept && full.RetryAfter != left {
				t.Errorf("%s: %+v and %+v, want %d used for %v", name, got, full, want, left)
			}
		}
	}
}
