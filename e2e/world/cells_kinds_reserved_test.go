package world

import (
	"fmt"
	"slices"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// In these tests, vip reserves four slots. Mail and reports run on different kinds of worker.

var (
	mail    = jobKind{"notify", pb.Class_CLASS_INTERACTIVE, 0.2, 0.4}
	reports = jobKind{"export", pb.Class_CLASS_INTERACTIVE, 2.5, 3.5}
)

// withReservingTenant runs a scene in one cell and in two. The other tenants are in the last cell.
func withReservingTenant(
	t *testing.T, reportSlots int, scene func(r *cellsRig, vip string, others []string),
) {
	t.Helper()
	fleet := slices.Concat(workersOf(2, 8, "notify"), workersOf(1, reportSlots, "export"))
	for _, cells := range []int{1, 2} {
		t.Run(fmt.Sprint(cells, " cells"), func(t *testing.T) {
			t.Parallel()
			runCells(t, layout{cells: cells, gateways: 1, fleet: fleet, seed: 1}, func(r *cellsRig) {
				reserves := func(t *pb.CreateTenantRequest) { t.ReservationInteractive = 4 }
				vip := r.tenants("vip", r.in(0), 1, reserves)[0]
				scene(r, vip, r.tenants("other", r.in(1), 10))
			})
		})
	}
}

// restartFirstCell gives vip's cell a new leader, and waits until it serves.
func (r *cellsRig) restartFirstCell() {
	r.nodes[r.in(0)].restart()
	r.sleepUntil(r.now() + 10)
}

func TestReservationIdlesNoKindThatItsTenantDoesNotUse(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(*cellsRig){
		"at first":        func(*cellsRig) {},
		"after a restart": (*cellsRig).restartFirstCell,
		"in an outage": func(r *cellsRig) {
			if r.layout.cells > 1 {
				r.nodes[r.in(0)].crash()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReservingTenant(t, 4, func(r *cellsRig, vip string, others []string) {
				r.enqueue(r.rand, "vip", vip, mail, 4)
				r.sleepUntil(r.now() + 3)
				event(r)

				for _, id := range others {
					r.enqueue(r.rand, "reports", id, reports, 2)
				}
				busy := r.figures(r.now()+4, r.now()+12, "reports").shares[0]
				r.Logf("reports keep %.1f of 4 slots busy", busy)
				if busy < 3.5 {
					r.Error("want at least 3.5")
				}
			})
		})
	}
}

func TestReservationIsHeldOnTheKindsThatItsTenantMayUse(t *testing.T) {
	t.Parallel()
	slowReports := jobKind{"export", pb.Class_CLASS_INTERACTIVE, 600, 601}
	ranMail := func(r *cellsRig, vip string) { r.enqueue(r.rand, "before", vip, mail, 1) }
	ranBoth := func(r *cellsRig, vip string) {
		r.enqueue(r.rand, "before", vip, reports, 1)
		ranMail(r, vip)
	}
	runsReport := func(r *cellsRig, vip string) {
		ranMail(r, vip)
		r.enqueue(r.rand, "before", vip, slowReports, 1)
	}

	for name, c := range map[string]struct {
		history  func(r *cellsRig, vip string)
		restarts bool
		want     float64 // of vip's four reports start at once
	}{
		"its first jobs ever":          {func(*cellsRig, string) {}, false, 4},
		"its first after a restart":    {func(*cellsRig, string) {}, true, 4},
		"it has used both":             {ranBoth, false, 4},
		"it had before a restart":      {ranBoth, true, 4},
		"its first report runs":        {runsReport, false, 3},
		"it has run through a restart": {runsReport, true, 3},

		// It gets the last slot, like any tenant without a running job.
		"a new kind": {ranMail, false, 1},
	} {
		t.Run(name, func(t *testing.T) {
			if c.restarts {
				skipInSample(t)
			}
			withReservingTenant(t, 16, func(r *cellsRig, vip string, others []string) {
				c.history(r, vip)
				r.sleepUntil(r.now() + 5)
				if c.restarts {
					r.restartFirstCell()
				}
				r.enqueue(r.rand, "flood", others[0], slowReports, 40)
				r.sleepUntil(r.now() + 2)

				r.enqueue(r.rand, "vip", vip, slowReports, 4)
				got := r.figures(r.now()+1, r.now()+2, "vip").shares[0]
				r.Logf("vip has %.0f slots after a second", got)
				if got < c.want-0.01 {
					r.Errorf("want %.0f", c.want)
				}
			})
		})
	}
}
