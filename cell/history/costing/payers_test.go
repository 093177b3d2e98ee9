package costing

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func TestReservationIsUsedByItsTenantsOtherRows(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Usage)
		want   []Money
	}{
		"another plan":         {func(u *Usage) { u.Payer.Plan = "team" }, []Money{0, 5}},
		"another organization": {func(u *Usage) { u.Payer.Organization = "o" }, []Money{0, 5}},
		"another cell":         {func(*Usage) {}, []Money{5}},
		"another generation":   {func(u *Usage) { u.Payer.Generation = 17 }, []Money{0, 42}},
		"another class":        {func(u *Usage) { u.Class = cell.ClassBatch }, []Money{42}},
	} {
		before, after := lane("a", 40, 0, 3), lane("a", 0, 0, 42)
		before.Payer.Plan, after.Payer.Plan = "pro", "pro"
		c.change(after)
		var p Period
		p.Add(&Hour{Capacity: 100 * SlotHour, Lanes: []*Usage{before, after}})

		var got []Money
		for _, l := range p.Report(1).Lines {
			got = append(got, l.Reserved)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: reserved %v, want %v", name, got, c.want)
		}
	}
}

// scatter divides each column of u independently among rows of several plans and organizations.
func scatter(t *rapid.T, u Usage) (rows []*Usage) {
	take := func(from *SlotTime) SlotTime {
		part := SlotTime(rapid.Int64Range(0, int64(*from/SlotHour)).Draw(t, "part")) * SlotHour
		*from -= part
		return part
	}
	for range rapid.IntRange(0, 2).Draw(t, "changes") {
		row := &Usage{
			Payer: u.Payer, Class: u.Class, Direct: take(&u.Direct), Retried: take(&u.Retried),
			Running: take(&u.Running), Reservation: take(&u.Reservation),
			Moved: SlotTime(rapid.IntRange(-20, 20).Draw(t, "moved")) * SlotHour,
		}
		row.Payer.Plan = rapid.SampledFrom([]tenancy.PlanID{"free", "pro", "team"}).Draw(t, "plan")
		row.Payer.Organization = rapid.SampledFrom([]cell.OrganizationID{"", "o"}).Draw(t, "org")
		u.Moved -= row.Moved
		rows = append(rows, row)
	}
	return append(rows, &u)
}

// bills returns each tenant's total under every rule. The cells share their workers.
func bills(cells []*Hour) map[cell.TenantID][rules]Money {
	if len(cells) == 1 {
		FollowDepartures(cells[0])
	} else {
		FollowMoves(cells)
	}
	var pool Hour
	for _, h := range cells {
		pool.Capacity += h.Slots()
		pool.Lanes = append(pool.Lanes, h.Lanes...)
	}

	var p Period
	p.Add(&pool)
	totals := map[cell.TenantID][rules]Money{}
	for _, l := range p.Report(Unit).Lines {
		sum := totals[l.Tenant]
		for rule := range rules {
			sum[rule] += l.Total(rule)
		}
		totals[l.Tenant] = sum
	}
	return totals
}

func TestBillDoesNotDependOnChangesOfPlanOrOrganization(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		amount := func(least, most int) SlotTime {
			return SlotTime(rapid.IntRange(least, most).Draw(t, "amount")) * SlotHour
		}
		var steady, changing []*Hour
		for range rapid.IntRange(1, 3).Draw(t, "cells") {
			capacity := amount(0, 400)
			whole, divided := &Hour{Capacity: capacity}, &Hour{Capacity: capacity}
			for _, tenant := range []cell.TenantID{"a", "b"} {
				for _, class := range cell.Classes() {
					u := Usage{
						Payer: Payer{Tenant: tenant, Plan: "pro"}, Class: class,
						Direct: amount(0, 20), Retried: amount(0, 20), Running: amount(0, 20),
						Reservation: amount(0, 60), Moved: amount(-20, 20),
					}
					whole.Lanes = append(whole.Lanes, &u)
					divided.Lanes = append(divided.Lanes, scatter(t, u)...)
				}
			}
			steady, changing = append(steady, whole), append(changing, divided)
		}

		const rounding = 30 // each part of each line is rounded
		got := bills(changing)
		for tenant, want := range bills(steady) {
			for rule := range rules {
				if d := got[tenant][rule] - want[rule]; max(d, -d) > rounding {
					t.Fatalf("%s pays %v, and without the changes %v", tenant, got[tenant], want)
				}
			}
		}
	})
}
