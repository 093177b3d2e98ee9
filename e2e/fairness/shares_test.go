package fairness

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// tolerance is how far a long-run share may be from the planner's, after the first four seconds.
const tolerance = 0.005

// TestSharesEqualPlan checks on random workloads that each tenant's slot time matches the planner's
// from the fourth second on, within half a percent or slack. The workloads have organizations,
// reservations, limits and tenants with low demand.
func TestSharesEqualPlan(t *testing.T) {
	cases(t, 10, func(t *rapid.T) {
		load := drawWorkload(t)
		plan := load.plan(t)
		w := newSimulation(t, quickConfig(), rapid.Uint64().Draw(t, "seed"))
		load.pools(t, w)
		load.start(w)
		w.runFor(4 * time.Second)
		const period = 8 * time.Second
		w.past = nil // ignore earlier jobs
		w.runFor(period)
		for _, c := range load.tenants {
			id := c.policy.Tenant
			got, want := w.served(epoch.Add(4*time.Second), w.now, of(id)), due(plan[id], period)
			off := (got - want).Abs()
			if off > max(time.Duration(tolerance*float64(want)), load.slack(w, c)) {
				t.Errorf("%s has %v of %v: %+.2f %%, slack %v; plan %v",
					id, got, want, 100*float64(got-want)/float64(want), load.slack(w, c), plan)
			}
		}
	})
}

// pools gives a workload its slots, in one offer or in several with additional operations.
func (l *workload) pools(t *rapid.T, w *simulation) {
	left := l.slots
	for n := rapid.IntRange(1, 3).Draw(t, "pools"); n > 1 && left > 1; n-- {
		slots := rapid.IntRange(1, left-1).Draw(t, "slots of it")
		left -= slots
		w.pool(slots, "op", cell.Operation(fmt.Sprint("more-", n)))
	}
	w.pool(left, "op")
}

// due returns the amount that a rate yields over a duration.
func due(r cell.Rate, d time.Duration) time.Duration {
	return time.Duration(float64(r) / float64(slot) * float64(d))
}

// slack is the error that taking turns allows in a share. Sibling flows may differ by 2Q + Maxi/wi
// + Maxj/wj in units of weight, at the tenant's level and proportionally at its organization's. At
// each end of the period, a reservation adds one job, and running jobs add one per slot.
func (l *workload) slack(w *simulation, c *tenantLoad) time.Duration {
	own := float64(c.policy.Weight) / 1000
	apart := func(max, weight float64) float64 {
		worst := 0.0
		for _, o := range l.tenants {
			worst = maxf(worst, 2*float64(w.cfg.Quantum)+max/weight+
				float64(o.most.Microseconds())/(float64(o.policy.Weight)/1000))
		}
		return worst
	}
	micros := own * apart(float64(c.most.Microseconds()), own)
	for _, o := range l.orgs {
		if o.Organization == c.policy.Organization {
			micros += float64(o.Weight) / 1000 * apart(float64(l.longest().Microseconds()),
				float64(o.Weight)/1000)
		}
	}
	return time.Duration(micros)*time.Microsecond + 4*c.most
}

func maxf(a, b float64) float64 { return max(a, b) }

func (l *workload) longest() time.Duration {
	var longest time.Duration
	for _, c := range l.tenants {
		longest = max(longest, c.most)
	}
	return longest
}

// TestFigureD runs the published example on twelve slots, with jobs of about a millisecond. From
// the fourth second on, each tenant is within half a percent of the plan: with the given demands,
// with unlimited demands, and in an overcommitted cell.
func TestFigureD(t *testing.T) {
	testenv.NeedFull(t, "it simulates a long load")
	tenants := func(endless bool) []*tenantLoad {
		var out []*tenantLoad
		for _, x := range []struct {
			id                  cell.TenantID
			reservation, demand int64 // cpu_ms per second
			weight              cell.Weight
			run                 time.Duration // of an operation
		}{
			{"alder", 3600, 5400, 3000, 1000 * time.Microsecond},
			{"birch", 3000, 4050, 2000, 1500 * time.Microsecond},
			{"cedar", 1800, 2700, 1000, 600 * time.Microsecond},
		} {
			c := &tenantLoad{
				policy: tenancy.TenantPolicy{Tenant: x.id, Weight: x.weight}, least: x.run,
				most: x.run, declares: honest,
			}
			// A cpu_ms is a slot's millisecond.
			c.policy.Reservation[1] = cell.Rate(x.reservation * 1000)
			if !endless {
				c.demand = cell.Rate(x.demand * 1000)
			}
			out = append(out, c)
		}
		return out
	}
	for name, c := range map[string]struct {
		slots   int
		endless bool
		want    [3]float64 // cpu_ms per second
	}{
		"their demands":         {12, false, [3]float64{5400, 4050, 2550}},
		"demands without end":   {12, true, [3]float64{5400, 4200, 2400}},
		"less than is reserved": {6, true, [3]float64{2571.4, 2142.9, 1285.7}},
	} {
		t.Run(name, func(t *testing.T) {
			load := &workload{slots: c.slots, class: cell.ClassBatch, tenants: tenants(c.endless)}
			cfg := quickConfig()
			cfg.Bulkheads[1].Burst = time.Second
			w := newSimulation(t, cfg, 1)
			w.pool(c.slots, "op")
			load.start(w)
			w.runFor(4 * time.Second)
			from := w.now
			w.past = nil
			w.runFor(4 * time.Second)
			for i, x := range load.tenants {
				served := w.served(from, w.now, of(x.policy.Tenant))
				got := float64(served.Microseconds()) / 1000 / w.now.Sub(from).Seconds()
				if off := got/c.want[i] - 1; off < -tolerance || off > tolerance {
					t.Errorf("%s has %.0f cpu_ms a second, not %.0f",
						x.policy.Tenant, got, c.want[i])
				}
			}
		})
	}
}
