package world

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// Six equal tenants use 16 slots for mail and 4 for reports. Their reports then need 10.
func TestEveryViewNamesTheKindOfWorkerThatIsShort(t *testing.T) {
	t.Parallel()
	fleet := slices.Concat(workersOf(1, 16, "mail"), workersOf(1, 4, "report"))
	report := jobKind{"report", pb.Class_CLASS_INTERACTIVE, 9.9, 10.1}

	for _, cells := range []int{1, 2} {
		for _, run := range []float64{2, 0.1} {
			mail := jobKind{"mail", pb.Class_CLASS_INTERACTIVE, 0.99 * run, 1.01 * run}
			t.Run(fmt.Sprintf("%d cells, mail of %v s", cells, run), func(t *testing.T) {
				runCells(t, layout{cells: cells, gateways: 1, fleet: fleet}, func(r *cellsRig) {
					tenants, said := r.spread("tenant", 6), ""
					for second := range 100 {
						tenant := tenants[second%len(tenants)]
						r.enqueue(r.rand, "", tenant, mail, 2)
						if second >= 25 {
							r.enqueue(r.rand, "", tenant, report, 1)
						}

						// The run time of reports is unknown until the first ones have finished.
						pause(r.alive, time.Second)
						if second >= 30 && second%2 == 0 {
							said += r.wantTooFewSlotsForReports(tenants, second >= 50)
						}
					}

					// At any one moment, a slot may be between two jobs.
					if !strings.Contains(said, "4 of the 4 slots for report are in use.") {
						r.Errorf("the conditions never say that the slots are full: %s", said)
					}
				})
			})
		}
	}
}

// wantTooFewSlotsForReports checks the overview and the accounts, and returns the conditions. Unless
// known is set, they may lack a cause, but must still name no other.
func (r *cellsRig) wantTooFewSlotsForReports(tenants []string, known bool) (said string) {
	o := must(call[*pb.GetOverviewResponse](r.client, &pb.GetOverviewRequest{}))
	for _, p := range o.GetConditions() {
		said += p.GetSummary() + " " + p.GetDetail() + "\n"
		if p.GetKind() != problem.LateJobs {
			r.Errorf("at %.0f s, another condition says: %s", r.now(), p.GetSummary())
		}
	}

	late := strings.Contains(said, "for a slot of the workers that run report.")
	misleads := strings.Contains(said, "Jobs of tenant") || strings.Contains(said, "mail")
	if misleads || (known && (!late || len(o.GetIncidents()) == 0)) {
		r.Errorf("at %.0f s, with %d incidents: %s", r.now(), len(o.GetIncidents()), said)
	}
	if blamed := slices.Concat(o.GetFloods(), o.GetOwnDoing()); len(blamed) > 0 {
		r.Errorf("at %.0f s, the overview blames %v", r.now(), blamed)
	}

	var accounts []cause.Account
	for _, x := range o.GetIncidents() {
		accounts = append(accounts, problem.DelayOfIncident(x))
	}
	for _, id := range tenants {
		accounts = append(accounts, r.delayOf(id))
	}

	for _, a := range accounts {
		if a.Cause != cause.TooFewWorkers && (known || a.Cause != cause.Unknown) {
			r.Errorf("at %.0f s: %s", r.now(), a.Sentence())
		}
	}
	return said
}

// One tenant's flood of reports stays its own, and the tenants beside it are not blamed.
func TestAFloodOfOneKindOfJobIsNoShortage(t *testing.T) {
	t.Parallel()
	fleet := slices.Concat(workersOf(1, 16, "mail"), workersOf(1, 4, "report"))
	runCells(t, layout{cells: 2, gateways: 1, fleet: fleet}, func(r *cellsRig) {
		tenants := r.spread("tenant", 6)
		for second := range 90 {
			tenant := tenants[second%len(tenants)]
			r.enqueue(r.rand, "", tenant, jobKind{"mail", pb.Class_CLASS_INTERACTIVE, 1, 2}, 2)
			if second == 25 {
				r.enqueue(r.rand, "", tenants[0], reportJobs, 100)
			} else if second > 40 && second%3 == 0 {
				r.enqueue(r.rand, "", tenants[1+second/3%5], reportJobs, 1)
			}
			pause(r.alive, time.Second)
		}

		for i, id := range tenants {
			a := r.delayOf(id)
			floods, namesVictim := i == 0, a.Neighbour != "" && string(a.Neighbour) != tenants[0]
			if floods != (a.Cause == cause.OwnVolume) || namesVictim {
				r.Errorf("%s is told: %s", id, a.Sentence())
			}
		}
	})
}

// Dead workers keep their slots until their leases expire, but nobody else holds what the jobs need.
func TestJobsOfADeadKindOfWorkerWaitForNoSlot(t *testing.T) {
	t.Parallel()
	fleet := slices.Concat(workersOf(1, 4, "report"), workersOf(1, 16, "mail"))
	runCells(t, layout{cells: 2, gateways: 1, fleet: fleet}, func(r *cellsRig) {
		tenants := r.spread("tenant", 6)
		for second := range 50 {
			tenant := tenants[second%len(tenants)]
			r.enqueue(r.rand, "", tenant, jobKind{"mail", pb.Class_CLASS_INTERACTIVE, 1, 2}, 2)
			r.enqueue(r.rand, "", tenant, jobKind{"report", pb.Class_CLASS_INTERACTIVE, 2.4, 2.6}, 1)
			if second == 25 {
				r.staysDead.Store(true)
				r.killWorkers(1)
			}

			pause(r.alive, time.Second)
			if second < 40 {
				continue
			}

			o := must(call[*pb.GetOverviewResponse](r.client, &pb.GetOverviewRequest{}))
			awaited := map[string]bool{}
			for _, p := range o.GetConditions() {
				awaited[p.GetObstacle().GetReason()] = true
			}
			if !awaited[cause.NoWorker.String()] || awaited[problem.SlotsReason] {
				r.Fatalf("at %.0f s, the conditions are %v", r.now(), o.GetConditions())
			}
		}
	})
}

// delayOf returns why a tenant's interactive jobs are late.
func (r *cellsRig) delayOf(tenant string) cause.Account {
	admin := r.forTenant(tenant).withKey(r.keys.admin)
	m := must(call[*pb.GetTenantMeasuresResponse](admin, &pb.GetTenantMeasuresRequest{}))
	return problem.DelayOfLane(m.GetLanes()[0].GetObjective())
}
