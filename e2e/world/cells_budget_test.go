package world

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// In a shortage, slots are freed together. The jobs that take them exhaust even an ample budget for
// a moment, and an operator who saw only that would raise its limit in vain.
func TestAWaitForABudgetSaysWhetherSlotsAreShortToo(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for name, c := range map[string]struct {
		limit string
		short bool
	}{"ample": {"12", true}, "the bottleneck": {"3", false}} {
		t.Run(name, func(t *testing.T) {
			lines, mentions := budgetLines(t, c.limit), 0
			for _, line := range lines {
				if strings.Contains(line, "of the 8 slots for mail are in use") {
					mentions++
				}
			}

			// A sample can fall between two waves of jobs.
			if mostly := 2*mentions > len(lines); len(lines) == 0 || mostly != c.short {
				t.Errorf("%d of %d lines mention the slots: %q", mentions, len(lines), lines)
			}
		})
	}
}

// budgetLines sends mails that need 12 slots to workers that have 8, for a minute. It returns the
// detail of each second's line of jobs that wait for the mails' budget.
func budgetLines(t *testing.T, limit string) (details []string) {
	fleet := slices.Concat(workersOf(2, 4, "mail"), workersOf(1, 4, "report"))
	mail := jobKind{"mail", pb.Class_CLASS_INTERACTIVE, 1.98, 2.02}

	runCells(t, layout{cells: 2, gateways: 1, fleet: fleet}, func(r *cellsRig) {
		r.mustCall(&pb.CreateBudgetRequest{
			Id: "mail", Limit: limit, Operations: map[string]int32{"mail": 1},
		})
		tenants := r.spread("tenant", 6)
		for second := range 60 {
			r.enqueue(r.rand, "", tenants[second%len(tenants)], mail, 6)
			pause(r.alive, time.Second)

			o := must(call[*pb.GetOverviewResponse](r.client, &pb.GetOverviewRequest{}))
			for _, p := range o.GetConditions() {
				if cause.Named(p.GetObstacle().GetReason()) == cause.Budget {
					details = append(details, p.GetDetail())
				}
			}
		}
	})
	return details
}
