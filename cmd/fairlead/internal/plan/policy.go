package plan

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/allocate"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// WithPolicy returns an input whose tenants have a policy's settings for the given classes, with
// their reservations added up. It uses the tenants and demands in demands. If there are none, all
// of the policy's tenants have unlimited demand. A capacity in demands overrides the policy's.
func WithPolicy(f policy.File, classes []cell.Class, demands Input) Input {
	in := Input{Capacity: demands.Capacity, HasCapacity: demands.HasCapacity, Unit: f.Costing.UnitName()}
	if !in.HasCapacity {
		in.Capacity, in.HasCapacity = capacityOf(f, classes)
	}

	if len(demands.Tenants) > 0 {
		in.Tenants = demands.Tenants
	} else {
		for _, t := range f.Tenants {
			in.Tenants = append(in.Tenants, Tenant{
				Name: string(t.Tenant), Demand: allocate.Unlimited,
			})
		}
	}

	policies := make(map[string]tenancy.TenantPolicy, len(f.Tenants))
	for _, t := range f.Tenants {
		policies[string(t.Tenant)] = t
	}

	below := make(map[string][2]cell.Rate) // the summed reservations of each organization's tenants
	for i := range in.Tenants {
		t := &in.Tenants[i]
		p, ok := policies[t.Name]
		if !ok {
			p = f.Default
		}

		t.Organization, t.Weight, t.Limit, t.Reservation = string(p.Organization), p.Weight, p.Limit,
			reserved(p.Reservation, classes)
		sum := below[t.Organization]
		for c, r := range p.Reservation {
			sum[c] += r
		}
		below[t.Organization] = sum
	}

	for _, o := range f.Organizations {
		tenants, ok := below[string(o.Organization)]
		if !ok {
			continue
		}

		own := reserved(o.Reservation, classes)
		for _, c := range classes {
			// The tenants' reservations still apply in a class in which the organization has none.
			if own > 0 && o.Reservation[c.Index()] == 0 {
				own += tenants[c.Index()]
			}
		}

		in.Organizations = append(in.Organizations, allocate.Organization{
			Name: string(o.Organization), Weight: o.Weight, Limit: o.Limit, Reservation: own,
		})
	}
	return in
}

func reserved(each [2]cell.Rate, classes []cell.Class) cell.Rate {
	var sum cell.Rate
	for _, c := range classes {
		sum += each[c.Index()]
	}
	return sum
}

// capacityOf returns the total capacity of the classes, if the policy sets one for each.
func capacityOf(f policy.File, classes []cell.Class) (cell.Rate, bool) {
	var sum cell.Rate
	for _, c := range classes {
		capacity := f.Sched.Bulkheads[c.Index()].Capacity
		if capacity == 0 {
			return 0, false
		}
		sum += capacity
	}
	return sum, true
}
