package placement

import (
	"cmp"
	"hash/fnv"

	"github.com/fairlead/fairlead/cell"
)

// A tenant is described in two ways. Its demand is its likely peak in each hour of the day, and
// decides where it fits. Its usual load is its average, and decides whether the cells are even.
//
// A tenant that uses 12 slots for two hours every night has a demand of 12 in those hours, and a
// usual load of 1. It can share those slots with a tenant that is busy only at noon.

// tenantState is a tenant with its demand and location.
type tenantState struct {
	tenantFacts
	hash uint64

	day      *Day        // its demand; shared, and so immutable
	started  *hourlyJobs // nil if it started none
	usual    usualLoad
	coverage coverage
	peak     Load     // the largest amount of each resource in day
	peakHour [3]uint8 // by resource

	// uncounted is set if it was active in the last day during an hour without a count of jobs.
	uncounted bool
	unknown   bool // its cell is not in the snapshot
	// newMember says that org does not count the tenant, because it is only being evaluated.
	newMember bool

	size  float64 // as a share of the reference
	class *class
	apart int32 // its anti-affinity group; 0 for none
	org   *organization

	// These are indexes of cells, or none.
	home     int
	movingTo int
	backup   int // takes the tenant if its settledCell is lost
}

// organization counts tenants wherever they are.
type organization struct {
	id      cell.OrganizationID
	tenants int
}

// newTenantState returns the state of a tenant that is not yet counted in any cell. Its class,
// group and organization may be new to the snapshot, which learns of them only in enroll. That lets
// [Snapshot.Place] evaluate a tenant without changing the snapshot.
func (s *Snapshot) newTenantState(input *Tenant, days days) tenantState {
	tenant := tenantState{
		tenantFacts: s.factsOf(input),
		hash:        hashOf(string(input.ID)),
		class:       s.classFor(input.Rules),
		home:        none,
		movingTo:    none,
		backup:      none,
	}

	demand := input.Profile.Day(s.cfg.DemandMin.Max(tenant.occupied()))
	tenant.day = days.of(&demand)
	tenant.findPeaks()

	hour := s.cfg.Hour.Of(s.now)
	tenant.usual, tenant.coverage = input.Profile.average(hour)
	tenant.started, tenant.uncounted = input.Profile.recentJobs(hour)

	// Many short jobs load a cell too, although they need few slots.
	tenant.size = max(tenant.peak.Dominant(s.reference), s.jobShare(tenant.started.peak()))

	if group := input.Rules.Apart; group != "" {
		tenant.apart = cmp.Or(s.apartOf[group], int32(len(s.apartOf)+1))
	}

	if input.Organization != "" {
		tenant.org = s.organizations[input.Organization]
		if tenant.org == nil {
			tenant.org = &organization{id: input.Organization}
		}
	}

	if input.Home != "" {
		tenant.home = s.cell(input.Home)
		tenant.unknown = tenant.home == none
	}
	return tenant
}

// findPeaks sets peak and peakHour. The earliest of several equal hours counts.
func (t *tenantState) findPeaks() {
	t.peak = t.day[0]

	for hour := uint8(1); hour < HoursPerDay; hour++ {
		load := &t.day[hour]
		if load.Compute > t.peak.Compute {
			t.peak.Compute = load.Compute
			t.peakHour[compute] = hour
		}
		if load.Jobs > t.peak.Jobs {
			t.peak.Jobs = load.Jobs
			t.peakHour[jobs] = hour
		}
		if load.Bytes > t.peak.Bytes {
			t.peak.Bytes = load.Bytes
			t.peakHour[bytes] = hour
		}
	}
}

// settledCell returns the tenant's cell after any migration in progress, or none.
func (t *tenantState) settledCell() int {
	if t.movingTo != none {
		return t.movingTo
	}
	return t.home
}

// atRest reports whether the tenant has a cell and is not migrating.
func (t *tenantState) atRest() bool { return t.home != none && t.movingTo == none }

// organizationSize returns the number of tenants in the tenant's organization, including itself.
func (t *tenantState) organizationSize() int {
	if t.newMember {
		return t.org.tenants + 1
	}
	return t.org.tenants
}

// hashOf is stable over processes and releases, and spread over all 64 bits.
func hashOf(name string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(name))
	return mix(h.Sum64())
}

// mix is the finalizer of D. Stafford's "Better Bit Mixing", variant 13: each bit of x changes each
// bit of the result half the time.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
