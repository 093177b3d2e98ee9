package cause_test

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
)

func TestNewReasonsAreStoredFromLevel10(t *testing.T) {
	for _, r := range []cause.Reason{
		cause.SlowOperation, cause.SlowOperationLimited, cause.SlowJobs, cause.HeldSlots,
	} {
		if got := r.AtLevel(cell.Level9); got > cause.LongRuns {
			t.Errorf("level 9 stores %v as %v, which its release does not know", r, got)
		}
		if got := r.AtLevel(cell.Level10); got != r {
			t.Errorf("level 10 stores %v as %v", r, got)
		}
	}
}

func TestLimitedOperationsAreStoredFromLevel11(t *testing.T) {
	for _, r := range []cause.Reason{
		cause.OperationHangs, cause.OperationFloods, cause.OperationSurge, cause.FaultyWorker,
		cause.Unexplained, cause.SlowTenants, cause.LimitLowered,
	} {
		for level, newest := range map[int]cause.Reason{
			cell.Level9: cause.LongRuns, cell.Level10: cause.HeldSlots,
		} {
			if got := r.AtLevel(level); got > newest || got.Row().Party == cause.Tenant {
				t.Errorf("level %d stores %v as %v, which is unknown or blames the tenant",
					level, r, got)
			}
		}
		if got := r.AtLevel(cell.Level11); got != r {
			t.Errorf("level 11 stores %v as %v", r, got)
		}
	}
}

func TestLoweredBudgetsAreStoredFromLevel15(t *testing.T) {
	r := cause.BudgetLowered
	if r.AtLevel(cell.Level14) != cause.Drained || r.AtLevel(cell.Level15) != r {
		t.Errorf("it is stored as %v and %v", r.AtLevel(cell.Level14), r.AtLevel(cell.Level15))
	}
}

func TestFailoversAreStoredFromLevel15(t *testing.T) {
	for level, want := range map[int]cause.Reason{
		cell.Level9: cause.Unknown, cell.Level14: cause.Unknown, cell.Level15: cause.Failover,
	} {
		if got := cause.Failover.AtLevel(level); got != want {
			t.Errorf("level %d stores a failover as %v, want %v", level, got, want)
		}
	}
}
