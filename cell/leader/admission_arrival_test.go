package leader

import (
	"errors"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// The tenants of the arrival tests.
const (
	moverTenant = iota
	residentTenant
	smallTenant
	secondMoverTenant
)

// crowded is nearly as far as one backlog can fill a cell in which failed jobs take 30%.
const crowded = 0.78

var arrivalMove = cell.Move{Migration: "m", Attempt: 1}

// scarcity is a cell in which one resource runs out first.
type scarcity struct {
	disk    int64 // 0 makes its allowance equal to that of the memory
	payload int
	used    func(*engine.State) float64
}

func eachScarcity(t *testing.T, test func(*testing.T, scarcity)) {
	t.Helper()
	t.Run("disk", func(t *testing.T) {
		test(t, scarcity{payload: 8 << 10, used: func(s *engine.State) float64 {
			return float64(s.Footprint().Disk) / float64(s.Limits().DiskBytesMax)
		}})
	})
	t.Run("memory", func(t *testing.T) {
		test(t, scarcity{disk: 100 << 30, payload: 900, used: func(s *engine.State) float64 {
			return float64(s.Footprint().Committed()) / float64(s.Limits().MemoryBytesMax)
		}})
	})
}

// cells returns a source and a target of equal size.
func (s scarcity) cells(t *testing.T) (source, target *sizedCell) {
	t.Helper()
	source, target = newSizedCell(t, 16<<20, s.disk), newSizedCell(t, 16<<20, s.disk)
	target.jobs = 1 << 32 // so that job ids differ
	return source, target
}

// fill submits a tenant's jobs until this part of the resource is used.
func (s scarcity) fill(c *sizedCell, tenant int, part float64) {
	for s.used(c.state) < part {
		c.mustSubmit(10, sizedJob{tenant: tenant, payload: s.payload})
	}
}

// fail is like fill, but the jobs fail.
func (s scarcity) fail(c *sizedCell, tenant int, part float64) {
	for s.used(c.state) < part {
		c.mustSubmit(20, sizedJob{tenant: tenant, payload: s.payload})
		c.work(distinctErrors(engine.OutcomeFatal, 10))
	}
}

func (c *sizedCell) move(f engine.Fact) error {
	m := &Move{Fact: f}
	c.call(&Call{Move: m})
	return m.Result.Err
}

// stageIn prepares the copy of a tenant's batch lane.
func (c *sizedCell) stageIn(target *sizedCell, tenant int) {
	l := c.lane(tenant)
	c.must(c.move(&engine.TrackFact{Lane: l.ID, Move: arrivalMove}))
	c.must(target.move(&engine.StageFact{
		Lane: l.ID, Policy: l.Tenant.Policy, Move: arrivalMove, Epoch: 2,
	}))
}

// nextChunk returns the next import for target, or nil. Payloads are zeros, so holes need no data.
func (c *sizedCell) nextChunk(target *sizedCell, tenant int) *engine.ImportFact {
	l := target.lane(tenant)
	records, _, next, err := c.state.Export(l.ID, l.Cursor, 64<<10, 512)
	c.must(err)
	if next == l.Cursor {
		return nil
	}
	return &engine.ImportFact{
		Lane: l.ID, Move: arrivalMove, Begin: l.Cursor, End: next, Records: records.Bytes,
		Headroom: true,
	}
}

// copyInto copies a tenant's batch lane up to the first rejection.
func (c *sizedCell) copyInto(target *sizedCell, tenant int) error {
	for f := c.nextChunk(target, tenant); f != nil; f = c.nextChunk(target, tenant) {
		if err := target.move(f); err != nil {
			return err
		}
	}
	return nil
}

func wantTenantLimit(t *testing.T, what string, err error) {
	t.Helper()
	if limit, ok := errors.AsType[*cell.LimitError](err); !ok || limit.Scope != cell.ScopeTenant {
		t.Errorf("%s returned %v, want a limit of the tenant", what, err)
	}
}

func wantUnharmed(t *testing.T, c *sizedCell) {
	t.Helper()
	if got := c.state.Evictions(); got != (engine.Evictions{}) {
		t.Errorf("%d failed and %d other jobs were evicted, want none", got.Failed.Jobs, got.Other.Jobs)
	}
	if _, err := c.submit(5, sizedJob{tenant: smallTenant, payload: 100}); err != nil {
		t.Errorf("a small tenant cannot submit: %v", err)
	}
	c.must(c.state.Check())
}

func TestCopyStopsAtTheTenantsShare(t *testing.T) {
	eachScarcity(t, func(t *testing.T, s scarcity) {
		source, target := s.cells(t)
		_, twin := s.cells(t)
		s.fill(source, moverTenant, 0.55)
		for _, c := range []*sizedCell{target, twin} {
			s.fail(c, smallTenant, 0.3)
			s.fill(c, residentTenant, crowded)
		}

		source.stageIn(target, moverTenant)
		wantTenantLimit(t, "the copy", source.copyInto(target, moverTenant))
		wantUnharmed(t, target)

		submitted := twin.flood(sizedJob{tenant: moverTenant, payload: s.payload}) +
			twin.flood(sizedJob{tenant: moverTenant, payload: s.payload, interactive: true})
		if copied, _ := target.lane(moverTenant).Live(); copied > int64(submitted+submitted/50) {
			t.Errorf("%d jobs were copied, want at most the %d that can be submitted", copied, submitted)
		}
	})
}

func TestAbortedCopyEvictsNothing(t *testing.T) {
	eachScarcity(t, func(t *testing.T, s scarcity) {
		source, target := s.cells(t)
		s.fail(source, moverTenant, 0.7)
		s.fail(target, smallTenant, 0.8)

		source.stageIn(target, moverTenant)
		wantTenantLimit(t, "the copy", source.copyInto(target, moverTenant))
		for l := target.lane(moverTenant); l.Left() > 0; {
			target.must(target.move(&engine.WipeFact{Lane: l.ID, Move: arrivalMove, Max: 1000}))
		}
		wantUnharmed(t, target)
	})
}

func TestCopyFitsBesideFinishedJobs(t *testing.T) {
	eachScarcity(t, func(t *testing.T, s scarcity) {
		source, target := s.cells(t)
		s.fill(source, moverTenant, 0.3)
		s.fail(target, smallTenant, 0.9)

		source.stageIn(target, moverTenant)
		target.must(source.copyInto(target, moverTenant))
		wantUnharmed(t, target)

		target.must(target.move(&engine.ModeFact{
			Lane: target.lane(moverTenant).ID, Mode: cell.ModeOpen, Epoch: 3, Move: arrivalMove,
		}))
		got, limits := target.state.Footprint(), target.state.Limits()
		if got.Resident() > limits.MemoryBytesMax || got.Disk > limits.DiskBytesMax {
			t.Errorf("with the lane open the state takes %+v, want it within the allowances", got)
		}
	})
}

func TestConcurrentCopiesShareTheCell(t *testing.T) {
	eachScarcity(t, func(t *testing.T, s scarcity) {
		first, target := s.cells(t)
		second, _ := s.cells(t)
		second.jobs = 1 << 40
		s.fill(first, moverTenant, 0.6)
		s.fill(second, secondMoverTenant, 0.6)
		s.fail(target, smallTenant, 0.2)
		first.stageIn(target, moverTenant)
		second.stageIn(target, secondMoverTenant)

		var err error
		for err == nil {
			err = errors.Join(target.move(first.nextChunk(target, moverTenant)),
				target.move(second.nextChunk(target, secondMoverTenant)))
		}
		wantTenantLimit(t, "the copies", err)
		wantUnharmed(t, target)
	})
}

// The copy that a rollback needs follows the tenant only as far as its share of the old cell.
func TestStandbyCopyStopsAtTheTenantsShare(t *testing.T) {
	eachScarcity(t, func(t *testing.T, s scarcity) {
		source, target := s.cells(t)
		s.fail(source, smallTenant, 0.3)
		s.fill(source, residentTenant, crowded)
		setMode := func(c *sizedCell, mode cell.Mode) {
			id := c.lane(moverTenant).ID
			c.must(c.move(&engine.ModeFact{Lane: id, Mode: mode, Epoch: 3, Move: arrivalMove}))
		}
		source.stageIn(target, moverTenant)
		setMode(source, cell.ModeFenced)
		source.must(source.copyInto(target, moverTenant))
		setMode(target, cell.ModeOpen)
		setMode(source, cell.ModeStandby)

		s.fill(target, moverTenant, 0.6)
		wantTenantLimit(t, "the copy back", target.copyInto(source, moverTenant))
		wantUnharmed(t, source)
	})
}

func TestCheckArrivalPredictsTheCopy(t *testing.T) {
	eachScarcity(t, func(t *testing.T, s scarcity) {
		for _, resident := range []float64{0, 0.1} {
			source, target := s.cells(t)
			source.flood(sizedJob{tenant: moverTenant, payload: s.payload})
			s.fill(target, residentTenant, resident)
			l, fits := source.lane(moverTenant), resident == 0

			err := target.lead.Query().CheckArrival(&l.Tenant.Policy, 0, l.Size())
			if (err == nil) != fits {
				t.Errorf("beside %v of the cell: CheckArrival() = %v, want a fit: %v", resident, err, fits)
			}
			memory, disk := target.lead.Query().ArrivalMax()
			if got := l.Held().Committed() <= memory && l.Held().Disk <= disk; got != fits {
				t.Errorf("beside %v of the cell: within ArrivalMax: %v, want %v", resident, got, fits)
			}
			source.stageIn(target, moverTenant)
			if err := source.copyInto(target, moverTenant); (err == nil) != fits {
				t.Errorf("beside %v of the cell: the copy returned %v, want a fit: %v", resident, err, fits)
			}
		}
	})
}

func TestFullCellIsRestoredInAnyOrder(t *testing.T) {
	eachScarcity(t, func(t *testing.T, s scarcity) {
		lost, target := s.cells(t)
		lost.flood(sizedJob{tenant: moverTenant, payload: s.payload})
		lost.flood(sizedJob{tenant: secondMoverTenant, payload: s.payload})

		for _, tenant := range []int{secondMoverTenant, moverTenant} {
			lost.stageIn(target, tenant)
			for f := lost.nextChunk(target, tenant); f != nil; f = lost.nextChunk(target, tenant) {
				m := &Move{Fact: f, Restore: true}
				target.call(&Call{Move: m})
				target.must(m.Result.Err)
			}
		}
		wantUnharmed(t, target)
	})
}
