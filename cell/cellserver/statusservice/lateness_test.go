package statusservice

import (
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/measure"
)

func TestDivisionsAreLoggedFromLevel15(t *testing.T) {
	parts := cause.Parts{{Cause: cause.Failover, Seconds: 7}}
	late := measure.Late{
		Lane: cell.Lane{Tenant: "acme"}, Diagnosis: cause.Diagnosis{Cause: cause.Failover}, Jobs: 1,
		Charges: cause.Charges{Wait: parts, Ended: parts, Overdue: parts},
	}
	early := late
	early.Lane.Tenant, early.Jobs = "globex", 0

	for level, lanes := range map[int]int{cell.Level14: 1, cell.Level15: 2} {
		ll := lateLanes{lanes: map[cell.Lane]*lateLane{}}
		report := ll.add(time.Now(), slices.Values([]measure.Late{late, early}), level)
		if len(report) != lanes {
			t.Fatalf("level %d logs %+v", level, report)
		}

		for _, r := range report {
			divided := len(r.Wait)+len(r.EndedParts)+len(r.OverdueParts) > 0
			if want := level == cell.Level15; divided != want || (r.Cause != 0) != want {
				t.Errorf("level %d logs %+v", level, r)
			}
		}
	}
}
