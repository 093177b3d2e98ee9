package sim

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// This file computes tenants' shares from a scene's records, without any code of the scheduler.

// samples is the number of moments during the floods at which the use of slots is examined.
const samples = 200

// sampledUse holds a tenant's unfinished jobs and its slots at each moment.
type sampledUse struct{ jobs, held [samples + 1]float64 }

func (s *scene) sampleStep() float64 { return (s.To - s.From) / samples }

func (s *scene) sampleUses(records []Record) map[*Traits]*sampledUse {
	sample := func(at time.Duration) int {
		// The offset keeps the moments apart from periodic arrivals.
		return int(min(samples, max(0, (at.Seconds()-s.From)/s.sampleStep()+0.37)))
	}

	uses := map[*Traits]*sampledUse{}
	for _, r := range records {
		u := uses[r.Job.Traits]
		if u == nil {
			u = &sampledUse{}
			uses[r.Job.Traits] = u
		}
		u.jobs[sample(r.Job.Arrival)]++
		u.held[sample(r.Start)]++
		u.jobs[sample(r.End)]--
		u.held[sample(r.End)]--
	}

	for _, u := range uses {
		for i := range samples {
			u.jobs[i+1] += u.jobs[i]
			u.held[i+1] += u.held[i]
		}
	}
	return uses
}

// shareAt returns a tenant's weighted part of the unreserved slots that its class uses at a moment.
func (s *scene) shareAt(uses map[*Traits]*sampledUse, tenant *Traits, i int) float64 {
	var slots float64
	var siblings cell.Weight
	organizations := map[string]bool{}
	for other, u := range uses {
		if u.jobs[i] == 0 || other.Class != tenant.Class || other.Cohort == cohortReserved {
			continue
		}
		slots += u.held[i]
		organizations[other.Organization] = true
		if other.Organization == tenant.Organization {
			siblings += s.weights[other.Tenant]
		}
	}
	return slots / float64(len(organizations)) * float64(s.weights[tenant.Tenant]) / float64(siblings)
}

// shareDeficit returns the most slots by which any tenant stays below its share, on average over
// the second half of the floods. By then, all of them have begun.
func (s *scene) shareDeficit(uses map[*Traits]*sampledUse) float64 {
	var worst float64
	for tenant, u := range uses {
		if tenant.Cohort == cohortReserved {
			continue
		}

		var sum float64
		for i := samples / 2; i < samples; i++ {
			if u.jobs[i] > 0 {
				sum += min(u.jobs[i], s.shareAt(uses, tenant, i)) - u.held[i]
			}
		}
		worst = max(worst, sum/(samples/2))
	}
	return worst
}

// idleMost returns the most slots that are idle at any moment at which a flood's job waits.
func (s *scene) idleMost(uses map[*Traits]*sampledUse) int {
	most := 0
	for i := range samples {
		idle, waits := s.Slots, false
		for tenant, u := range uses {
			idle -= int(u.held[i])
			waits = waits || tenant.Cohort == cohortFlood && u.jobs[i] > u.held[i]
		}
		if waits {
			most = max(most, idle)
		}
	}
	return most
}
