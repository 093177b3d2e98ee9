package admit

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// hoursEast resolves zones that are named by their offset from UTC, such as 9h.
func hoursEast(name string) *time.Location {
	d, _ := time.ParseDuration(name)
	return time.FixedZone(name, int(d.Seconds()))
}

// submitAt counts one job under a policy and returns the usage after it.
func submitAt(p *tenancy.TenantPolicy, now time.Time, used *engine.Usage) *engine.Usage {
	a := NewAllowance(p, hoursEast)
	a.Resume(cell.InstantOf(now), used, false)
	a.Spend(Demand{Class: cell.ClassBatch, Operation: "export"}, false)
	return new(a.Usage())
}

func TestZoneChangesLengthenAPeriodByADayAtMost(t *testing.T) {
	const day = 24 * time.Hour
	may := time.Date(2026, time.May, 1, 0, 0, 0, 0, time.UTC)
	for per, length := range map[string]time.Duration{
		"hour": time.Hour, "day": day, "month": 31 * day,
	} {
		for _, zones := range [][]string{
			{"9h"}, {"-11h"}, {"14h", "-12h"}, {"5h30m", "0h", "-11h"},
		} {
			policy := func(zone string) *tenancy.TenantPolicy {
				return &tenancy.TenantPolicy{
					Quotas: tenancy.Quotas("jobs=1,per=" + per + ",zone=" + zone),
				}
			}
			used := submitAt(policy("0h"), may, nil)
			// Change the zone just before each end of the period, for as long as that extends it.
			for i := range 200 {
				before := used.Counts[0]
				used = submitAt(policy(zones[i%len(zones)]),
					before.Until.Time().Add(-time.Minute), used)
				after := used.Counts[0]
				if after.Until < before.Until || after.Since != before.Since {
					t.Fatalf("per %s, zones %v: the period ended early: %+v", per, zones, after)
				}
			}
			if got := used.Counts[0].Until.Time().Sub(may); got > length+day {
				t.Errorf("per %s, zones %v: the period lasts %v", per, zones, got)
			}
		}
	}
}

func TestOverlongStoredPeriodEnds(t *testing.T) {
	at := func(month time.Month, day int) time.Time {
		return time.Date(2026, month, day, 0, 0, 0, 0, time.UTC)
	}
	stored := &engine.Usage{Counts: []engine.QuotaCount{{
		Unit: tenancy.QuotaJobs, Per: tenancy.PeriodMonth,
		Used: [2]int64{0, 100}, Since: cell.InstantOf(at(time.May, 2)),
		Until: cell.InstantOf(at(time.July, 1)),
	}}}
	used := submitAt(&tenancy.TenantPolicy{Quotas: "jobs=100,per=month"}, at(time.June, 2), stored)
	if got := used.Counts[0].Used; got != [2]int64{0, 1} {
		t.Errorf("May's usage counts in June: %v", got)
	}
}

func TestQuotaReset(t *testing.T) {
	now := time.Date(2026, time.May, 20, 0, 0, 0, 0, time.UTC)
	p := &tenancy.TenantPolicy{Quotas: "jobs=9,per=day jobs=9,per=month"}
	want := func(u *engine.Usage, day, month int64) {
		t.Helper()
		if u.Counts[0].Used[1] != day || u.Counts[1].Used[1] != month {
			t.Fatalf("want %d for the day and %d for the month, got %+v", day, month, u.Counts)
		}
	}
	before := submitAt(p, now, submitAt(p, now, submitAt(p, now, nil)))
	// The control plane's clock is behind the cell's.
	p.QuotaResets = p.QuotaResets.With(
		cell.InstantOf(now.Add(-time.Hour)), p.Quotas, tenancy.QuotaFilter{Per: tenancy.PeriodDay})
	after := submitAt(p, now, submitAt(p, now, before))
	want(after, 2, 5)
	// A migration merges the usage with a copy from before the reset.
	want(after.Merged(before), 2, 5)
	want(before.Merged(after), 2, 5)
	// The control plane is restored from a backup that is older than the reset.
	p.QuotaResets = ""
	want(submitAt(p, now, after), 3, 6)
}
