package leader

import (
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

// The tests in this file check that a neighbor's failed jobs do not evict a small tenant's results.

func wantResultsKept(t *testing.T, c *sizedCell) {
	t.Helper()
	if got := c.lane(smallTenant).Evictions().Other.Jobs; got != 0 {
		t.Errorf("the small tenant lost %d results, want none", got)
	}
	c.must(c.state.Check())
}

// Tenants with a single result lower the equal share, but must not end the protection.
func TestNeighborsFailuresAndBacklogEvictNoSmallTenant(t *testing.T) {
	testenv.NeedFull(t, "it fills a cell")
	eachScarcity(t, func(t *testing.T, s scarcity) {
		for _, bystanders := range []int{0, 12} {
			for _, failed := range []float64{0.54, 0.85} {
				c := newSizedCell(t, 16<<20, s.disk)
				for i := range bystanders {
					c.mustSubmit(1, sizedJob{tenant: 10 + i})
					c.work(smallResult)
				}
				s.succeed(c, smallTenant, 0.06)
				s.fail(c, residentTenant, failed)

				c.flood(sizedJob{tenant: residentTenant, payload: s.payload})
				wantResultsKept(t, c)
				if used := c.state.Footprint().Disk; used > c.state.Limits().DiskBytesMax {
					t.Errorf("the state takes %d bytes, which exceeds the disk allowance", used)
				}
			}
		}
	})
}

func TestManySmallTenantsKeepHalfOfAnEqualShare(t *testing.T) {
	testenv.NeedFull(t, "it fills a cell")
	eachScarcity(t, func(t *testing.T, s scarcity) {
		c := newSizedCell(t, 64<<20, s.disk)
		for _, tenant := range []int{smallTenant, 10, 11, 12, 13, 14, 15, 16} {
			s.succeed(c, tenant, 0.018)
		}
		s.fail(c, residentTenant, 0.6)

		c.flood(sizedJob{tenant: residentTenant, payload: s.payload})
		wantResultsKept(t, c)
	})
}

func TestCopyDisplacesNoSmallTenant(t *testing.T) {
	eachScarcity(t, func(t *testing.T, s scarcity) {
		source, target := s.cells(t)
		s.fail(source, moverTenant, 0.7)
		s.succeed(target, smallTenant, 0.12)
		s.fail(target, residentTenant, 0.7)

		source.stageIn(target, moverTenant)
		wantTenantLimit(t, "the copy", source.copyInto(target, moverTenant))
		wantResultsKept(t, target)
	})
}
