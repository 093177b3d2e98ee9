package sim

import (
	"cmp"
	"maps"
	"slices"
	"testing"
	"time"
)

// This file defines the rows of the scorecard that score each tenant by itself.

// largePart is the part of a scene's work from which a tenant counts as large.
const largePart = 0.1

// tenantResult is how one tenant fared.
type tenantResult struct {
	Name  string
	Jobs  int // that arrived after the warm-up
	Large bool
	P95   float64       // of their waits, or -1 if they are too few
	Gap   time.Duration // the longest time for which it had a waiting job and no slot
}

// tenantResults is sorted by name, so a tenant has the same index in every result of a scene.
type tenantResults []tenantResult

func (s *scene) scoreTenants(records []Record) (results tenantResults) {
	byTenant := map[string][]Record{}
	for _, r := range records {
		byTenant[r.Job.Tenant] = append(byTenant[r.Job.Tenant], r)
	}

	for _, name := range slices.Sorted(maps.Keys(byTenant)) {
		own := byTenant[name]
		waits := s.waits(own, cohortSmall)
		results = append(results, tenantResult{
			Name: name, Jobs: len(waits), Large: workOf(own) >= largePart*s.Run*float64(len(records)),
			P95: p95Of(waits), Gap: longestGap(own),
		})
	}
	return results
}

func workOf(records []Record) (work float64) {
	for _, r := range records {
		work += r.Job.Service.Seconds()
	}
	return work
}

// longestGap returns the longest time for which one of a tenant's jobs waited while none ran. The
// records are those of [scene.play].
func longestGap(records []Record) (longest time.Duration) {
	records = slices.Clone(records)
	slices.SortFunc(records, func(a, b Record) int { return cmp.Compare(a.Start, b.Start) })

	// A gap ends with a start. It began when the last job ended, or when the oldest of the jobs
	// that had not started arrived.
	oldest := make([]time.Duration, len(records)+1)
	oldest[len(records)] = never
	for i, r := range slices.Backward(records) {
		oldest[i] = min(oldest[i+1], r.Job.Arrival)
	}

	var ended time.Duration
	for i, r := range records {
		longest = max(longest, r.Start-max(ended, oldest[i]))
		ended = max(ended, r.End)
	}
	return longest
}

// worseOff reports whether a tenant's p95 wait doubles, and betterOff whether it halves.
func (c comparison) worseOff(tenant int) bool {
	wait := c.tenants[tenant].P95
	return wait >= 0 && c.doubles(wait, c.off.tenants[tenant].P95) == 1
}

func (c comparison) betterOff(tenant int) bool {
	wait := c.tenants[tenant].P95
	return wait >= 0 && c.doubles(c.off.tenants[tenant].P95, wait) == 1
}

// tenantRow returns a row that counts the large or the small tenants of all scenes together,
// without those that have too few jobs for a p95.
func tenantRow(name string, large bool, counts func(c comparison, tenant int) bool) row {
	return row{name, func(scenes []comparison) float64 {
		var counted, all float64
		for _, c := range scenes {
			for i, tenant := range c.tenants {
				if tenant.Large == large && tenant.P95 >= 0 {
					counted += oneIf(counts(c, i))
					all++
				}
			}
		}
		return 100 * counted / max(1, all)
	}}
}

func (x tenantResults) longestGap() (longest time.Duration) {
	for _, tenant := range x {
		longest = max(longest, tenant.Gap)
	}
	return longest
}

var tenantRows = []row{
	tenantRow("Small tenants whose p95 wait halves", false, comparison.betterOff),
	tenantRow("Small tenants whose p95 wait doubles", false, comparison.worseOff),
	tenantRow("Large tenants whose p95 wait halves", true, comparison.betterOff),
	tenantRow("Large tenants whose p95 wait doubles", true, comparison.worseOff),
	percentRow("Jobs of tenants whose p95 wait doubles", func(c comparison) float64 {
		var affected, all float64
		for i, tenant := range c.tenants {
			affected += oneIf(c.worseOff(i)) * float64(tenant.Jobs)
			all += float64(tenant.Jobs)
		}
		return affected / max(1, all)
	}),
	percentRow("Late jobs", func(c comparison) float64 { return c.Small.Late }),
	{"The longest gap of a scene, in minutes", func(scenes []comparison) (mean float64) {
		for _, c := range scenes {
			mean += c.tenants.longestGap().Minutes() / float64(len(scenes))
		}
		return mean
	}},
	{"The longest gap of all scenes, in minutes", func(scenes []comparison) (longest float64) {
		for _, c := range scenes {
			longest = max(longest, c.tenants.longestGap().Minutes())
		}
		return longest
	}},
}

func TestLongestGap(t *testing.T) {
	for name, c := range map[string]struct {
		jobs [][3]time.Duration // arrival, start and end
		want time.Duration
	}{
		"no wait":                 {[][3]time.Duration{{0, 0, 5}, {20, 20, 25}}, 0},
		"a first job":             {[][3]time.Duration{{2, 9, 10}}, 7},
		"a wait beside a job":     {[][3]time.Duration{{0, 0, 50}, {1, 40, 41}, {2, 50, 51}}, 0},
		"a wait beyond that job":  {[][3]time.Duration{{0, 0, 50}, {1, 54, 60}}, 4},
		"a job that passes first": {[][3]time.Duration{{0, 31, 32}, {28, 30, 31}}, 30},
	} {
		var records []Record
		for _, j := range c.jobs {
			records = append(records, Record{Job: &Job{Arrival: j[0]}, Start: j[1], End: j[2]})
		}
		if got := longestGap(records); got != c.want {
			t.Errorf("%s: the gap is %d, want %d", name, got, c.want)
		}
	}
}

func TestTenantRows(t *testing.T) {
	c := comparison{tolerance: 1}
	for _, x := range []struct {
		jobs          int
		large         bool
		off, balanced float64
	}{
		{20, false, 10, 4},
		{20, false, 10, 5},
		{20, false, 0, 1},
		{30, false, 1, 4},
		{10, false, -1, -1},
		{100, true, 10, 22},
	} {
		tenant := tenantResult{Jobs: x.jobs, Large: x.large, P95: x.off}
		c.off.tenants = append(c.off.tenants, tenant)
		tenant.P95, tenant.Gap = x.balanced, time.Duration(x.jobs)*time.Minute
		c.tenants = append(c.tenants, tenant)
	}

	var got []float64
	for _, r := range tenantRows {
		got = append(got, r.score([]comparison{c}))
	}
	if want := []float64{25, 25, 0, 100, 65, 0, 100, 100}; !slices.Equal(got, want) {
		t.Errorf("the scores are %v, want %v", got, want)
	}
}
