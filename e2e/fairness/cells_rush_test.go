package fairness

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// This file generates and plays the scenes that cells_guarantees_test.go judges.

const (
	rushBegins    = 30 * time.Second
	burstArrives  = rushBegins + 2*time.Second
	cappedArrives = rushBegins + 3*time.Second
	vipArrives    = rushBegins + 5*time.Second

	burstJobs  = 5
	runningCap = 2
	shortRun   = 2 * fleetStep

	rushOrganization cell.OrganizationID = "initech"
	oneSlot          cell.Rate           = 1e6
)

// rushScene has a rush, which is a fan-out, a flood or both, beside tenants that have a guarantee.
type rushScene struct {
	Seed           uint64
	Workers, Cells int

	FanOut, Flood bool
	Run           time.Duration // of the rush's longest jobs
	FanOutCells   int
	Lag           time.Duration // between the fan-out's cells
	Untried       bool          // the fan-out's operation has not run before

	// The burst is in the class that the fan-out is not in.
	FanOutClass, FloodClass, VIPClass, ShortClass cell.Class

	Reserved                    int
	Short, Capped, Organization bool

	rushFaults
}

func generateRush(seed uint64) rushScene {
	random := rand.New(rand.NewPCG(seed, 2))
	toss := func() bool { return random.IntN(2) == 0 }
	class := func() cell.Class { return cell.Classes()[random.IntN(2)] }

	s := rushScene{
		Seed: seed, Workers: 2 + random.IntN(3), Cells: 2 + random.IntN(3),
		FanOut: seed%4 != 3, Flood: seed%4 >= 2, Untried: toss(),
		Run:         time.Duration(10+random.IntN(50)) * time.Second,
		FanOutClass: class(), FloodClass: class(), VIPClass: class(), ShortClass: class(),
		Reserved: 1 + random.IntN(3), Short: toss(), Capped: toss(), Organization: toss(),
	}
	s.FanOutCells = 1 + random.IntN(s.Cells)
	s.Lag = time.Duration(random.IntN(2)) * fleetStep
	return s
}

func (s rushScene) slots() int { return s.Workers * fleetWorkerSlots }

// rush is a scene in progress, with the jobs of each group of tenants.
type rush struct {
	*fleet
	rushScene
	random  *rand.Rand
	began   cell.Instant
	tenants int
	events  map[time.Duration][]func()
	limited map[cell.Instant]bool // the times at which "work" is taken for a stalled operation
	vipCell *fleetCell
	outage  map[cell.Instant]bool // see noteOutage

	fanOut, flood, burst, capped, vip, short []*fleetJob
}

// play runs the scene for two of the rush's run times. Its jobs do not depend on cells.
func (s rushScene) play(tb testing.TB, cells int) *rush {
	tb.Helper()
	r := &rush{
		fleet:     newFleet(tb, fleetScene{workers: s.Workers, gateways: s.Gateways}, cells),
		rushScene: s,
		random:    rand.New(rand.NewPCG(s.Seed, 3)), events: map[time.Duration][]func(){},
		limited: map[cell.Instant]bool{}, outage: map[cell.Instant]bool{},
	}
	r.began = r.now
	for _, c := range r.cells {
		policy := tenancy.OrganizationPolicy{
			Organization: rushOrganization, Weight: cell.WeightDefault, Epoch: 1,
		}
		c.stored.organizations = append(c.stored.organizations, policy)
		r.check(c.SetOrganization(policy))
	}

	r.planHistory()
	r.planRush()
	r.planOthers()
	r.planFaults()
	for at := time.Duration(0); at < r.length(); at += fleetStep {
		for _, event := range r.events[at] {
			event()
		}
		r.dispatchAll()
		r.noteOutage()
		for _, stall := range r.cells[0].Sharing().Status().Stalls {
			r.limited[r.now] = r.limited[r.now] || stall.Operation == "work"
		}
		r.advance()
	}
	return r
}

func (s rushScene) length() time.Duration { return vipArrives + 2*s.Run }

// dispatchAll has the workers poll several times in a step, because a class lends its slots only
// after a moment.
func (r *rush) dispatchAll() {
	step := r.now
	for range 3 {
		r.dispatch()
		r.now = r.now.Add(2 * time.Millisecond)
	}
	r.now = step
}

// addTenant creates a tenant in the given one of the scene's cells.
func (r *rush) addTenant(in int, policy tenancy.TenantPolicy) int {
	r.tenants++
	tenant := r.tenants*r.Cells + in

	policy.Tenant, policy.Weight, policy.Epoch = fleetTenantID(tenant), cell.WeightDefault, 1
	if r.Organization && r.random.IntN(3) == 0 {
		policy.Organization = rushOrganization
	}
	r.setTenant(tenant, policy)
	return tenant
}

func (r *rush) addAnywhere(policy tenancy.TenantPolicy) int {
	return r.addTenant(r.random.IntN(r.Cells), policy)
}

// submission is some jobs of one tenant, which run for between half of run and all of it.
type submission struct {
	tenant    int
	class     cell.Class
	operation cell.Operation
	jobs      int
	run       time.Duration
}

func (r *rush) plan(at time.Duration, group *[]*fleetJob, s submission) {
	r.events[at] = append(r.events[at], func() {
		for range s.jobs {
			run := s.run - time.Duration(r.random.Int64N(int64(s.run/2)))
			*group = append(*group, r.submit(s.tenant, s.class, s.operation, run.Round(fleetStep)))
		}
	})
}

// planHistory has every cell run the long operations once.
func (r *rush) planHistory() {
	var history []*fleetJob
	apart := min(5*time.Second, 20*time.Second/time.Duration(r.Cells))
	for in := range r.Cells {
		tenant, at := r.addTenant(in, tenancy.TenantPolicy{}), time.Duration(in)*apart
		r.plan(at, &history, submission{tenant, cell.ClassBatch, "work", 1, 8 * time.Second})
		if !r.Untried {
			r.plan(at, &history, submission{tenant, r.FanOutClass, "digest", 1, 8 * time.Second})
		}
	}
}

func (r *rush) planRush() {
	if r.FanOut {
		for i := range 5 * r.slots() {
			in := i % r.FanOutCells
			tenant, at := r.addTenant(in, tenancy.TenantPolicy{}), rushBegins+time.Duration(in)*r.Lag
			r.plan(at, &r.fanOut, submission{tenant, r.FanOutClass, "digest", 1, r.Run})
		}
	}
	if r.Flood {
		tenant := r.addAnywhere(tenancy.TenantPolicy{})
		at := rushBegins + time.Duration(r.random.IntN(3)-1)*time.Second
		r.plan(at, &r.flood, submission{tenant, r.FloodClass, "work", 8 * r.slots(), r.Run})
	}
}

func (r *rush) planOthers() {
	acme, otherClass := r.addAnywhere(tenancy.TenantPolicy{}), cell.Classes()[1-r.FanOutClass.Index()]
	r.plan(burstArrives, &r.burst, submission{acme, otherClass, "work", burstJobs, r.Run})

	var reserving tenancy.TenantPolicy
	reserving.Reservation[r.VIPClass.Index()] = cell.Rate(r.Reserved+r.Extra) * oneSlot
	vip := r.addAnywhere(reserving)
	r.vipCell = r.cellOf(vip)
	for at := vipArrives; at < r.length(); at += 7 * time.Second {
		r.plan(at, &r.vip, submission{vip, r.VIPClass, "work", r.Reserved, 5 * time.Second})
	}

	if r.Capped {
		tenant := r.addAnywhere(tenancy.TenantPolicy{RunningMax: runningCap})
		r.plan(cappedArrives, &r.capped, submission{tenant, r.FloodClass, "work", 10, r.Run})
	}

	if r.Short {
		for in := range r.Cells {
			shop, every := r.addTenant(in, tenancy.TenantPolicy{}), time.Duration(r.Cells)*time.Second
			for at := time.Duration(in) * time.Second; at < r.length(); at += every {
				r.plan(at, &r.short, submission{shop, r.ShortClass, "notify", 1, shortRun})
			}
		}
	}
}
