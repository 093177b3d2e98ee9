package sim

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
)

// This file takes scenes from the traces of real systems. A tenant keeps all of its jobs in the
// window, so its bursts, pauses and run times are the recorded ones.

const (
	// A scene with fewer jobs or tenants says little, and one with more jobs is expensive.
	sampleJobsMin, sampleJobsMax = 500, 12_000
	sampleTenantsMin             = 5
	// sampleLoadMin is the part of the intended load that a scene must reach.
	sampleLoadMin = 0.95
	// sampleTries limits the windows that are drawn for one scene.
	sampleTries = 1000

	week = 7 * 24 * time.Hour
)

// realSystem is a public trace, and the length of the windows that are taken from it.
type realSystem struct {
	file    string
	window  time.Duration
	columns []string // see [readTrace]
}

var (
	azureFunctions = realSystem{file: "AzureFunctions2019-background.csv.gz", window: time.Hour / 2}
	lcgGrid        = realSystem{file: "LCG.swf.gz", window: week}
	// Its first job arrives after 41 days, which could also be a Unix time in seconds.
	lpcGrid = realSystem{"LPC-EGEE-2004.csv.gz", week, []string{"arrival=arrival_ms:ms"}}
)

func (x realSystem) scenes(count uint64) func(*testing.T) iter.Seq[*scene] {
	return func(t *testing.T) iter.Seq[*scene] {
		t.Helper()
		jobs := readRecorded(t, x.file, x.columns...)
		return seeded(count, func(seed uint64) *scene {
			return sampleScene(t, jobs, x.window, seed)
		})(t)
	}
}

// sampleScene returns random tenants of a random window, which fill 50, 70 or 85% of 4 to 64 slots.
// The jobs must be sorted, and last longer than the window.
func sampleScene(t *testing.T, jobs []Job, window time.Duration, seed uint64) *scene {
	t.Helper()
	s := newScene(seed)
	s.sampled = true
	load := oneOf(s, 0.5, 0.7, 0.85)

	for range sampleTries {
		s.shape = shape{
			Name: fmt.Sprint(seed), Slots: int(s.logUniform(4, 65)), Load: load,
			From: window.Seconds() / 10, To: window.Seconds(),
		}
		inWindow, begin := s.drawWindow(jobs, window)
		if tenants := s.drawTenants(inWindow, begin+window); tenants != nil {
			s.addRecorded(inWindow, tenants, begin)
			return s
		}
	}

	t.Fatalf("none of %d windows of %v has enough jobs for seed %d", sampleTries, window, seed)
	return nil
}

// drawWindow returns the jobs that arrive in a random window, and the window's beginning.
func (s *scene) drawWindow(jobs []Job, window time.Duration) ([]Job, time.Duration) {
	first, last := jobs[0].Arrival, jobs[len(jobs)-1].Arrival
	begin := first + time.Duration(s.random.Int64N(int64(last-first-window)))

	index := func(at time.Duration) int {
		return sort.Search(len(jobs), func(i int) bool { return jobs[i].Arrival >= at })
	}
	return jobs[index(begin):index(begin+window)], begin
}

// drawTenants takes tenants in random order, and skips those that would exceed the scene's load or
// its size. It returns nil if the result is too small.
func (s *scene) drawTenants(jobs []Job, end time.Duration) map[string]bool {
	loads, counts := map[string]float64{}, map[string]int{}
	for _, j := range jobs {
		loads[j.Tenant] += min(j.Service, end-j.Arrival).Seconds() / s.To / float64(s.Slots)
		counts[j.Tenant]++
	}
	names := slices.Sorted(maps.Keys(loads))
	s.random.Shuffle(len(names), func(a, b int) { names[a], names[b] = names[b], names[a] })

	tenants, load, count := map[string]bool{}, 0.0, 0
	for _, name := range names {
		if load+loads[name] <= s.Load && count+counts[name] <= sampleJobsMax {
			tenants[name] = true
			load += loads[name]
			count += counts[name]
		}
	}

	if load < sampleLoadMin*s.Load || count < sampleJobsMin || len(tenants) < sampleTenantsMin {
		return nil
	}
	return tenants
}

// addRecorded adds the jobs of some tenants, all in one class and without organizations.
func (s *scene) addRecorded(jobs []Job, tenants map[string]bool, begin time.Duration) {
	var work float64
	for _, j := range jobs {
		if !tenants[j.Tenant] {
			continue
		}

		// The Standard Workload Format has no operations. Its groups, which the reader takes for
		// organizations, stand in for them.
		op := cmp.Or(cell.Operation(j.Organization), j.Operation)
		s.add(cohortSmall, j.Tenant, op, (j.Arrival - begin).Seconds(), j.Service.Seconds())
		if added := &s.jobs[len(s.jobs)-1]; added.Operation != op {
			traits := *added.Traits
			traits.Operation = op
			added.Traits = &traits
		}
		work += j.Service.Seconds()
	}

	s.Tenants, s.Run = len(tenants), work/float64(len(s.jobs))
	s.addOthers()
}

// A generated day stands in for the public traces, which may be absent.
func TestSampledScenesHaveWholeTenants(t *testing.T) {
	day := newScene(1)
	day.shape = shape{Slots: 32, Tenants: 60, Load: 0.8, Run: 10, Tail: "wide", Burst: 1}
	day.setDayPeriod()
	drawTenant := day.zipf(0.8)
	day.poisson(day.burstEvery(), func(at float64) {
		day.addDayJobs(everyday(drawTenant(), oneOf(day, "send", "sync")), 1, at, 1)
	})
	day.addOthers()

	for seed := range uint64(3) {
		s := sampleScene(t, day.jobs, seconds(day.To/2), seed)
		checkWholeTenants(t, s, day.jobs)

		c := s.baseline(t)
		c.result = s.result(t, sched.IsolationBalanced)
		if len(c.tenants) != s.Tenants || c.Busy < 0.85*s.Load || c.Busy > 1.1*s.Load {
			t.Errorf("%d tenants are scored and %.2f of the slots are busy in %+v",
				len(c.tenants), c.Busy, s.shape)
		}
	}
}

// checkWholeTenants verifies that a scene has all recorded jobs of its tenants between its first
// job and its last. The run times identify the jobs.
func checkWholeTenants(t *testing.T, s *scene, recorded []Job) {
	t.Helper()
	same := func(a, b Job) bool {
		return a.Tenant == b.Tenant && a.Operation == b.Operation &&
			(a.Service-b.Service).Abs() <= time.Nanosecond
	}

	want := slices.DeleteFunc(slices.Clone(recorded), func(j Job) bool {
		return s.traits[j.Tenant] == nil
	})
	want = want[max(0, slices.IndexFunc(want, func(j Job) bool { return same(j, s.jobs[0]) })):]
	if !slices.EqualFunc(s.jobs, want[:min(len(want), len(s.jobs))], same) {
		t.Errorf("the jobs of %+v are not those of the trace", s.shape)
	}
}
