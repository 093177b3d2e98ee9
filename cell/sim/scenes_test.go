package sim

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// This file generates scenes of small tenants beside floods. Times are in seconds.

// The cohorts of a scene.
const (
	cohortSmall    = "small"
	cohortShort    = "short"    // a trickle of 0.1 s jobs of other tenants
	cohortReserved = "reserved" // also the name of its only tenant
	cohortMedium   = "medium"
	cohortBursts   = "bursts" // tenants whose bursts exceed the slots
	cohortFlood    = "flood"
)

// sceneJobsMax keeps scenes cheap. It excludes the shortest jobs on the largest pools.
const sceneJobsMax = 80_000

// shape describes a scene.
type shape struct {
	variation

	Name           string
	Slots, Tenants int
	Load           float64 // the part of the slots that small tenants use
	Run, FloodRun  float64 // means
	Tail           string  // the distribution of run times
	Burst          int     // a small tenant submits 1 to Burst jobs together
	Gap            float64 // between the jobs that are submitted together
	Floods         int
	Ramp           bool // floods build up from a steady overload
	SameOperation  bool
	SameClass      bool
	Short          bool // there is a cohortShort
	Reserved       int  // slots
	Cold           bool // small tenants first appear after the flood
	From, To       float64
}

// scene is a shape with its jobs. The first flood begins at From, and arrivals end at To.
type scene struct {
	shape

	random  *rand.Rand
	traits  map[string]*Traits
	weights map[string]cell.Weight
	jobs    []Job
	sampled bool // see [sampleScene]
}

func newScene(seed uint64) *scene {
	return &scene{
		random: rand.New(rand.NewPCG(seed, 5)),
		traits: map[string]*Traits{}, weights: map[string]cell.Weight{},
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * 1e9) }

func oneOf[T any](s *scene, values ...T) T { return values[s.random.IntN(len(values))] }

func (s *scene) oneIn(n int) bool { return s.random.IntN(n) == 0 }

func (s *scene) logUniform(low, high float64) float64 {
	return low * math.Pow(high/low, s.random.Float64())
}

// generateScene returns the scene of a seed in a mix.
func generateScene(mix string, seed uint64) *scene {
	s := newScene(seed)
	for s.drawShape(); s.size() > sceneJobsMax; {
		s.drawShape()
	}
	s.Name = fmt.Sprint(seed)
	s.drawVariation(mix)

	s.addSmall()
	s.addMedium()
	if s.Bursting > 0 {
		s.addBursts()
	}
	s.addOthers()
	return s
}

func (s *scene) drawShape() {
	s.shape = shape{
		Slots: int(s.logUniform(8, 257)), Tenants: int(s.logUniform(5, 501)),
		Load: s.logUniform(0.05, 0.4), Run: s.logUniform(0.05, 600),
		FloodRun: s.logUniform(0.05, 600), Tail: oneOf(s, "narrow", "wide", "pareto"),
		Burst: oneOf(s, 1, 1, 3, 5, 10, 20), Gap: oneOf(s, 0, 0.005),
		Floods: oneOf(s, 1, 1, 1, 2, 3, 5), Ramp: s.oneIn(4), SameOperation: s.oneIn(2),
		SameClass: s.oneIn(2), Short: s.oneIn(2), Cold: s.oneIn(8),
	}
	s.Burst = min(s.Burst, s.Slots)
	if s.SameOperation && s.oneIn(2) {
		s.FloodRun = s.Run
	}
	if s.oneIn(6) {
		s.Reserved = max(1, s.Slots/oneOf(s, 8, 16))
	}
	s.setPeriod()
}

// setPeriod makes the scene long enough for a 95th percentile, after a period without floods.
func (s *scene) setPeriod() {
	lasts := max(240, 30*s.Run, 300*s.burstEvery())
	s.From = lasts / 2
	s.To = s.From + max(lasts, 4*s.FloodRun)
}

func (s *shape) burstEvery() float64 {
	return s.Run * float64(1+s.Burst) / 2 / (s.Load * float64(s.Slots))
}

func (s *shape) size() float64 {
	return float64(s.Slots) * (s.Load*s.To/s.Run + (s.To-s.From)/s.FloodRun)
}

func (s *scene) runTime(mean float64) float64 {
	if s.Tail == "pareto" { // of index 1.5, bounded at 100 times its minimum
		return mean / 2.7 * math.Pow(1-0.999*s.random.Float64(), -1/1.5)
	}
	sigma := 1.0
	if s.Tail == "narrow" {
		sigma = 0.3
	}
	return mean * math.Exp(sigma*s.random.NormFloat64()-sigma*sigma/2)
}

func (s *scene) add(cohort, tenant string, op cell.Operation, at, run float64) {
	if s.Cold && cohort != cohortFlood && at < s.From+5 {
		return
	}
	t := s.traits[tenant]
	if t == nil {
		t = &Traits{Tenant: tenant, Class: cell.ClassInteractive, Operation: op, Cohort: cohort}
		if cohort == cohortFlood && !s.SameClass {
			t.Class = cell.ClassBatch
		}
		s.drawTenant(t)
		s.traits[tenant] = t
	}
	s.jobs = append(s.jobs, Job{Traits: t, Arrival: seconds(at), Service: seconds(max(run, 1e-3))})
}

// poisson calls arrive at random times.
func (s *scene) poisson(every float64, arrive func(at float64)) {
	for at := every * s.random.ExpFloat64(); at < s.To; at += every * s.random.ExpFloat64() {
		arrive(at)
	}
}

func (s *scene) addSmall() {
	s.poisson(s.burstEvery(), func(at float64) {
		tenant := fmt.Sprint("small", s.random.IntN(s.Tenants))
		for i := range 1 + s.random.IntN(s.Burst) {
			s.add(cohortSmall, tenant, "work", at+float64(i)*s.Gap, s.runTime(s.Run))
		}
	})
}

// addOthers adds the remaining cohorts, and numbers all jobs.
func (s *scene) addOthers() {
	if s.Short {
		s.poisson(min(120, max(1, s.To/500)), func(at float64) {
			s.add(cohortShort, fmt.Sprint("short", s.random.IntN(10)), "notify", at, 0.1)
		})
	}
	every := min(600, s.To/30)
	for at := 0.0; at < s.To && s.Reserved > 0; at += every {
		for range s.Reserved {
			s.add(cohortReserved, cohortReserved, "report", at, every/4)
		}
	}
	for i := range s.Floods {
		s.addFlood(i)
	}
	slices.SortStableFunc(s.jobs, func(a, b Job) int { return cmp.Compare(a.Arrival, b.Arrival) })
	for i := range s.jobs {
		s.jobs[i].ID = i + 1
	}
}

// addFlood adds a backlog, and then enough jobs to sustain it. Floods begin one after another.
func (s *scene) addFlood(i int) {
	tenant, op := fmt.Sprint("flood", i), s.floodOperation()
	if s.Hang != "" {
		s.addHang(i, tenant, op)
		return
	}
	if s.TurnsLong && i == 0 {
		for range 20 * s.Slots {
			s.add(cohortFlood, tenant, op, s.From, s.runTime(0.1))
		}
	}

	stagger := (s.To - s.From) / 16
	for n, at := 0, s.From+float64(i)*stagger; at < s.To; n++ {
		run := s.runTime(s.FloodRun)
		s.add(cohortFlood, tenant, op, at, run)
		switch perSlot := run / float64(s.Slots); {
		case n > 4*s.Slots+50:
			at += perSlot * float64(min(s.Floods, 1+int((at-s.From)/stagger)))
		case s.Ramp:
			at += perSlot / 3
		default:
			at += min(s.Gap, perSlot/3)
		}
	}
}

// traceScene replays a trace's smallest tenants, up to a quarter of the slots, beside a flood whose
// jobs are longer by a factor. It returns nil if they use less than 4% of the slots.
func traceScene(name string, jobs []Job, slots int, factor float64) *scene {
	s := newScene(1)
	end := jobs[len(jobs)-1].Arrival.Seconds()
	s.shape = shape{
		Name: name, Slots: slots, Tail: "wide", Floods: 1, SameClass: true,
		SameOperation: factor == 1, From: end / 3, To: end,
	}
	loads := map[string]float64{}
	for _, j := range jobs {
		loads[j.Tenant] += j.Service.Seconds() / end / float64(slots)
	}
	tenants := slices.Sorted(maps.Keys(loads))
	slices.SortStableFunc(tenants, func(a, b string) int { return cmp.Compare(loads[a], loads[b]) })
	small := map[string]bool{}
	for _, t := range tenants {
		if s.Load+loads[t] <= 0.25 {
			s.Load += loads[t]
			small[t] = true
		}
	}
	if s.Load < 0.04 {
		return nil
	}
	for _, j := range jobs {
		if small[j.Tenant] {
			s.add(cohortSmall, j.Tenant, "work", j.Arrival.Seconds(), j.Service.Seconds())
		}
	}
	s.Tenants = len(small)
	s.Run = s.Load * float64(slots) * end / float64(len(s.jobs))
	s.FloodRun = factor * s.Run
	s.addOthers()
	return s
}
