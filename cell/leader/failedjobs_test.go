package leader

import (
	"testing"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// The tests in this file check that other tenants' work does not evict a tenant's failed jobs.

func resultOfSize(bytes int) func(Leased) Outcome {
	result := engine.Payload{Kind: engine.PayloadData, Data: make([]byte, bytes)}
	return func(Leased) Outcome { return Outcome{Kind: engine.OutcomeSuccess, Result: result} }
}

func wantFailedJobsKept(t *testing.T, c *sizedCell) {
	t.Helper()
	if got := c.lane(smallTenant).Evictions().Failed.Jobs; got != 0 {
		t.Errorf("%d failed jobs were evicted, want none", got)
	}
	c.must(c.state.Check())
}

// succeed runs a tenant's jobs until they have taken this part of the resource, evicted or not.
func (s scarcity) succeed(c *sizedCell, tenant int, part float64) {
	run := func() {
		c.mustSubmit(20, sizedJob{tenant: tenant})
		c.work(resultOfSize(s.payload))
	}
	before := s.used(c.state)
	run()
	for range int(part / (s.used(c.state) - before)) {
		run()
	}
}

// crowdedDiskCell has failed jobs and a large backlog on a disk that other files have mostly filled.
func crowdedDiskCell(t *testing.T) (c *sizedCell, checkDisk func()) {
	c = newSizedCell(t, 1<<30, 2<<30)
	checkDisk = func() { c.lead.SetUsableDisk(64 << 20) }
	checkDisk()
	c.mustSubmit(100, sizedJob{tenant: smallTenant, payload: 60_000})
	c.work(distinctErrors(engine.OutcomeFatal, 10))

	for range 20 {
		c.mustSubmit(16, sizedJob{tenant: residentTenant, payload: 60_000})
		checkDisk()
	}
	return c, checkDisk
}

// workInSteps finishes the backlog a few jobs at a time, as workers with few slots do.
func (c *sizedCell) workInSteps(between func(), outcome func(Leased) Outcome) {
	for c.state.Count(engine.Ready) > 0 {
		c.workOn(min(4, int(c.state.Count(engine.Ready))), outcome)
		between()
	}
}

func TestBacklogOnACrowdedDiskEvictsNoFailedJobs(t *testing.T) {
	c, checkDisk := crowdedDiskCell(t)
	before := c.state.Footprint().Disk

	c.workInSteps(checkDisk, smallResult)
	wantFailedJobsKept(t, c)
	if got := c.state.Footprint().Disk; got > before {
		t.Errorf("the state grew from %d to %d bytes while it drained", before, got)
	}
}

func TestResultsOnACrowdedDiskEvictNoFailedJobs(t *testing.T) {
	c, checkDisk := crowdedDiskCell(t)
	before := c.state.Footprint().Disk

	c.workInSteps(func() {
		checkDisk()
		if got := c.state.Footprint().Disk; got > before+before/8 {
			t.Fatalf("the state grew from %d to %d bytes while it drained", before, got)
		}
	}, resultOfSize(200_000))
	wantFailedJobsKept(t, c)
}

func TestFailuresStopGrowingOnACrowdedDisk(t *testing.T) {
	c, checkDisk := crowdedDiskCell(t)
	for range 5 {
		c.workInSteps(checkDisk, distinctErrors(engine.OutcomeFatal, 10))
		c.mustSubmit(100, sizedJob{tenant: residentTenant, payload: 60_000})
	}
	if got := c.state.Footprint().Disk - c.state.Held().Disk; got > 19<<20 {
		t.Errorf("finished jobs take %d bytes, want about a quarter of the usable 64 MiB", got)
	}
}

func TestFloodsEvictNoFailedJobs(t *testing.T) {
	eachScarcity(t, func(t *testing.T, s scarcity) {
		c := newSizedCell(t, 16<<20, s.disk)
		s.fail(c, smallTenant, 0.22)
		s.succeed(c, moverTenant, 0.2)

		for tenant := 10; tenant < 14; tenant++ {
			c.flood(sizedJob{tenant: tenant, payload: s.payload})
		}
		wantFailedJobsKept(t, c)
		c.mustSubmit(5, sizedJob{tenant: 20, payload: 100})
	})
}

// The protection has a limit, so that a tenant whose jobs all fail cannot take the whole cell.
func TestManyFailedJobsLeaveSpaceForOthers(t *testing.T) {
	eachScarcity(t, func(t *testing.T, s scarcity) {
		c := newSizedCell(t, 16<<20, s.disk)
		s.fail(c, smallTenant, 0.9)

		c.flood(sizedJob{tenant: residentTenant, payload: s.payload})
		held, limits := c.state.Held(), c.state.Limits()
		if held.Disk < limits.DiskBytesMax*2/5 && held.Committed() < limits.MemoryBytesMax*2/5 {
			t.Errorf("the backlog was stopped at %+v, want two fifths of an allowance", held)
		}
	})
}

func TestCopyDisplacesResultsButNoFailedJobs(t *testing.T) {
	testenv.NeedFull(t, "it fills a cell")
	eachScarcity(t, func(t *testing.T, s scarcity) {
		source, target := s.cells(t)
		s.fail(source, moverTenant, 0.6)
		s.fail(target, smallTenant, 0.28) // the copy must leave each tenant half of an equal share
		for tenant := 10; tenant < 16; tenant++ {
			s.succeed(target, tenant, 0.1)
		}

		l := source.lane(moverTenant)
		target.must(target.lead.Query().CheckArrival(&l.Tenant.Policy, 0, l.Size()))
		source.stageIn(target, moverTenant)
		target.must(source.copyInto(target, moverTenant))

		wantFailedJobsKept(t, target)
		got, limits := target.state.Footprint(), target.state.Limits()
		if got.Resident() > limits.MemoryBytesMax/4*5 || got.Disk > limits.DiskBytesMax/4*5 {
			t.Errorf("the state takes %+v, want at most a quarter more than the allowances", got)
		}
	})
}

func TestCopyStopsWhenOnlyFailedJobsAreLeft(t *testing.T) {
	testenv.NeedFull(t, "it fills a cell")
	eachScarcity(t, func(t *testing.T, s scarcity) {
		source, target := s.cells(t)
		s.fail(source, moverTenant, 0.7)
		s.fail(target, smallTenant, 0.7)
		s.succeed(target, residentTenant, 0.12)

		l := source.lane(moverTenant)
		wantTenantLimit(t, "the check",
			target.lead.Query().CheckArrival(&l.Tenant.Policy, 0, l.Size()))
		source.stageIn(target, moverTenant)
		wantTenantLimit(t, "the copy", source.copyInto(target, moverTenant))
		wantFailedJobsKept(t, target)
	})
}
