package sim

import (
	"fmt"
	"math"
	"sort"

	"github.com/fairlead/fairlead/cell"
)

// This file generates ordinary days: unequal tenants on workers that suffice for all of them.

const (
	cohortLargest = "largest" // the everyday jobs of the largest tenant
	cohortImport  = "import"  // bulk work, whose single jobs nobody waits for

	dayJobs = 6000
)

// generateDay returns the day of a seed. On half of the days, a fifth of the work is imports.
func generateDay(seed uint64) *scene {
	s := newScene(seed)
	s.shape = shape{
		Name: fmt.Sprint(seed), Slots: int(s.logUniform(4, 129)), Tenants: int(s.logUniform(5, 501)),
		Load: 0.45 + 0.4*s.random.Float64(), Run: s.logUniform(0.2, 60),
		Tail: oneOf(s, "narrow", "wide", "pareto"), Burst: oneOf(s, 1, 1, 3, 5),
	}
	imports := oneOf(s, 0, 0.2)
	s.setDayPeriod()

	drawTenant := s.zipf(oneOf(s, 0.8, 1.2, 1.6, 2))
	factors := oneOf(s, []float64{1}, []float64{0.5, 1.5}, []float64{0.05, 0.2, 0.75, 3})
	s.poisson(s.burstEvery()/(1-imports), func(at float64) {
		tenant, op := drawTenant(), s.random.IntN(len(factors))
		traits := everyday(tenant, fmt.Sprint("work", op))
		s.addDayJobs(traits, 1+s.random.IntN(s.Burst), at, factors[op])
	})

	if size := s.Slots * oneOf(s, 2, 5, 10); imports > 0 {
		s.poisson(s.To*float64(size)/(imports*dayJobs), func(at float64) {
			s.addDayJobs(importOf(drawTenant()), size, at, 1)
		})
	}
	s.addOthers()
	return s
}

// generateSteadyDay returns a day without bursts, on which one tenant has most of the work.
func generateSteadyDay(seed uint64) *scene {
	s := newSteadyDay(seed, 0.6, 0.85)
	s.addOthers()
	return s
}

// generateBudgetDay is like generateSteadyDay, with a concurrency budget in place of the slots.
func generateBudgetDay(seed uint64) *scene {
	s := generateSteadyDay(seed)
	s.Budget = true
	return s
}

// generateCalmHang returns a steady day on which the largest tenant's jobs stop finishing at noon.
func generateCalmHang(seed uint64) *scene {
	s := newSteadyDay(seed, 0.45, 0.85)
	s.From = s.To / 2
	for i := range s.jobs {
		if j := &s.jobs[i]; j.Cohort == cohortLargest && j.Arrival >= seconds(s.From) {
			j.Service = seconds(2 * s.To)
		}
	}
	s.addOthers()
	return s
}

// generatePartialHang is like generateCalmHang, but only some of the jobs stop finishing. They may
// have an operation of their own.
func generatePartialHang(seed uint64) *scene {
	s := newSteadyDay(seed, 0.45, 0.85)
	s.From = s.To / 2

	traits, every := everyday(0, oneOf(s, "work", "send")), oneOf(s, 3, 10, 30)
	for i := range s.jobs {
		j := &s.jobs[i]
		if j.Cohort != cohortLargest || !s.oneIn(every) {
			continue
		}

		j.Traits = traits
		if j.Arrival >= seconds(s.From) {
			j.Service = seconds(2 * s.To)
		}
	}
	s.addOthers()
	return s
}

// generateOwnImport returns a quiet day on which the largest tenant begins an endless import of
// longer jobs at noon, in either class.
func generateOwnImport(seed uint64) *scene {
	s := newSteadyDay(seed, 0.15, 0.4)
	s.From = s.To / 2

	traits, factor := importOf(0), s.logUniform(1, 20)
	traits.Class = oneOf(s, cell.ClassInteractive, cell.ClassBatch)
	jobs := float64(s.Slots) * (4 + (s.To-s.From)/(factor*s.Run))
	s.addDayJobs(traits, int(jobs), s.From, factor)
	s.addOthers()
	return s
}

func newSteadyDay(seed uint64, loadMin, loadMax float64) *scene {
	s := newScene(seed)
	s.shape = shape{
		Name: fmt.Sprint(seed), Slots: int(s.logUniform(4, 65)), Tenants: int(s.logUniform(5, 51)),
		Load: loadMin + (loadMax-loadMin)*s.random.Float64(), Run: s.logUniform(0.2, 30),
		Tail: oneOf(s, "narrow", "wide"), Burst: 1,
	}
	s.setDayPeriod()

	largestPart := 0.5 + 0.3*s.random.Float64()
	s.poisson(s.burstEvery(), func(at float64) {
		tenant := 0
		if s.random.Float64() > largestPart {
			tenant = 1 + s.random.IntN(s.Tenants)
		}
		s.addDayJobs(everyday(tenant, "work"), 1, at, 1)
	})
	return s
}

func (s *scene) setDayPeriod() {
	s.To = dayJobs * s.Run / (s.Load * float64(s.Slots))
	s.From = s.To / 10
}

// zipf returns a function that draws a tenant. Tenant 0 is the largest.
func (s *scene) zipf(exponent float64) func() int {
	sums, sum := make([]float64, s.Tenants), 0.0
	for i := range sums {
		sum += math.Pow(float64(i+1), -exponent)
		sums[i] = sum
	}
	return func() int { return sort.SearchFloat64s(sums, sum*s.random.Float64()) }
}

func everyday(tenant int, operation string) *Traits {
	traits := &Traits{
		Tenant: fmt.Sprint("t", tenant), Class: cell.ClassInteractive,
		Operation: cell.Operation(operation), Cohort: cohortSmall,
	}
	if tenant == 0 {
		traits.Cohort = cohortLargest
	}
	return traits
}

func importOf(tenant int) *Traits {
	traits := everyday(tenant, "import")
	traits.Cohort = cohortImport
	return traits
}

// addDayJobs adds jobs whose mean run time is the scene's times a factor.
func (s *scene) addDayJobs(traits *Traits, jobs int, at, factor float64) {
	for range jobs {
		s.add(traits.Cohort, traits.Tenant, traits.Operation, at, s.runTime(factor*s.Run))
		s.jobs[len(s.jobs)-1].Traits = traits
	}
}
