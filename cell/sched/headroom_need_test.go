package sched

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Ten uneven tenants need half of the slots, so the larger ones often have more than two jobs.
func TestSteadyTenantsWaitLessThanWithFairTurnsAlone(t *testing.T) {
	p95 := func(isolation Isolation, mean time.Duration) time.Duration {
		sim := newSimulation(t, func(c *Config) {
			c.Isolation = isolation
		})
		sim.addWorker(16, "generate")
		random := rand.New(rand.NewPCG(1, 1))
		zipf := rand.NewZipf(random, 1.1, 2, 9)
		submit := func(tenant cell.TenantID) {
			sim.submit(1, batchJob(tenant, "generate"),
				time.Duration(2*random.Float64()*float64(mean)))
		}
		for range 1200 {
			submit("flood")
		}
		for range 1000 {
			submit(cell.TenantID(fmt.Sprint("steady", zipf.Uint64())))
			sim.runFor(time.Duration(random.ExpFloat64() * float64(mean) / 8))
		}
		sim.check()
		var waits []time.Duration
		for _, r := range sim.started {
			if r.Lane.Tenant != "flood" {
				waits = append(waits, r.at.Sub(r.Created))
			}
		}
		slices.Sort(waits)
		return waits[len(waits)*95/100]
	}
	for _, mean := range []time.Duration{1500 * ms, 2500 * ms, 5 * time.Second} {
		if with, without := p95(IsolationBalanced, mean), p95(IsolationOff, mean); with > without {
			t.Errorf("jobs of %v wait %v with headroom, and %v without", mean, with, without)
		}
	}
}

// newFloodedPool returns 48 slots on which bursts of five jobs have run, and then a flood has begun.
func newFloodedPool(t *testing.T, floodRun time.Duration) *simulation {
	sim := newSimulation(t, nil)
	sim.addWorker(48, "export", "report")
	for range 3 {
		sim.submit(5, batchJob("earlier", "report"), 5*time.Second)
		sim.runFor(10 * time.Second)
	}
	sim.submit(1000, batchJob("flood", "export"), floodRun)
	sim.runFor(time.Second)
	return sim
}

// wantStartsAtOnce submits long jobs, and checks how many of them start at once.
func (sim *simulation) wantStartsAtOnce(tenant cell.TenantID, jobs, want int) {
	sim.tb.Helper()
	before := sim.startCount(string(tenant))
	sim.submit(jobs, batchJob(tenant, "report"), time.Hour)
	sim.runFor(ms)
	if got := sim.startCount(string(tenant)) - before; got != want {
		sim.tb.Errorf("%d of %s's %d jobs started at once, want %d", got, tenant, jobs, want)
	}
	sim.check()
}

func TestBurstStartsBesideAFlood(t *testing.T) {
	newFloodedPool(t, time.Hour).wantStartsAtOnce("burst", 5, 5)
}

func TestBurstLeavesTheLastSlot(t *testing.T) {
	sim := newFloodedPool(t, time.Hour)
	sim.wantStartsAtOnce("burst", 20, 48-len(sim.running)-1)
	sim.wantStartsAtOnce("quiet", 1, 1)
}

func TestSecondFloodTakesOnlyOneHeldSlot(t *testing.T) {
	newFloodedPool(t, time.Hour).wantStartsAtOnce("second", 100, 1)
}

func TestHeadroomIsReleasedWhenBurstsStop(t *testing.T) {
	sim := newFloodedPool(t, time.Hour)
	sim.runFor(5 * time.Minute)
	if got := len(sim.running); got != 47 {
		t.Errorf("the flood holds %d slots, want 47", got)
	}
}

// By turns alone, each job would wait until the flood had used a minute of slot time.
func TestBurstGoesAheadOfAFloodOfShortJobs(t *testing.T) {
	sim := newFloodedPool(t, 500*ms)
	sim.Observe("earlier", "report", cell.Cost(10*time.Minute.Microseconds()))
	before := sim.startCount("earlier")
	sim.submit(12, batchJob("earlier", "report"), time.Minute)
	sim.runFor(time.Second)
	if got := sim.startCount("earlier") - before; got != 12 {
		t.Errorf("%d jobs started within a second, want 12", got)
	}
	sim.check()
}

func TestMigratingFloodHasNoClaim(t *testing.T) {
	sim := newFloodedPool(t, time.Hour)
	floods := &sim.headroom.backlogsBySet[sim.workers[0].offer].Floods
	sim.Suspend(laneOf("flood"))
	if *floods != 0 {
		t.Errorf("got %d floods while the lane is suspended, want 0", *floods)
	}
	sim.Resume(laneOf("flood"))
	if *floods != 1 {
		t.Errorf("got %d floods after it was resumed, want 1", *floods)
	}
	sim.check()
}

// An organization must not gain slots by spreading its jobs over many tenants.
func TestBurstsOfAnOrganizationLeaveAFloodItsShare(t *testing.T) {
	for _, floodRun := range []time.Duration{900 * ms, 10 * time.Second} {
		sim := newSimulation(t, nil)
		sim.addWorker(32, "export", "report")
		err := sim.SetOrganization(tenancy.OrganizationPolicy{Organization: "group", Weight: 1000})
		if err != nil {
			t.Fatal(err)
		}
		var members []cell.TenantID
		for i := range 8 {
			members = append(members, cell.TenantID(fmt.Sprint("member", i)))
			sim.policy(tenancy.TenantPolicy{Tenant: members[i], Organization: "group", Weight: 1000})
		}

		const seconds = 300
		random := rand.New(rand.NewPCG(1, 1))
		sim.submit(10_000, batchJob("flood", "export"), floodRun)
		for range seconds {
			for _, id := range members {
				if x := sim.tenantOf(id); x == nil || x.jobs == 0 {
					sim.submit(5, batchJob(id, "report"), time.Duration(3000+random.IntN(4000))*ms)
				}
			}
			sim.runFor(time.Second)
		}
		sim.check()

		if got := float64(sim.startCount("flood")) * floodRun.Seconds() / seconds; got < 10 {
			t.Errorf("a flood of %v jobs holds %.1f slots, want a third of 32", floodRun, got)
		}
	}
}

// Three tenants always have seven jobs, so each may use the headroom by its size.
func TestSteadyBurstsLeaveAFloodItsShare(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(16, "generate")
	random := rand.New(rand.NewPCG(1, 1))
	submit := func(tenant cell.TenantID) {
		sim.submit(1, batchJob(tenant, "generate"), time.Duration(5000+random.IntN(10_000))*ms)
	}
	for range 1000 {
		submit("flood")
	}
	for range 1000 {
		for _, id := range []cell.TenantID{"a", "b", "c"} {
			if x := sim.tenantOf(id); x == nil || x.jobs < 7 {
				submit(id)
			}
		}
		sim.runFor(time.Second)
	}
	sim.check()
	flood, steady := sim.startCount("flood"), sim.startCount("a")
	t.Logf("the flood started %d jobs and a steady tenant %d", flood, steady)
	if 3*flood < 2*steady {
		t.Error("the flood gets less than two thirds of a steady tenant's slots")
	}
}
