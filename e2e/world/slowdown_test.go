package world

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// These tests check what the screens say when exports hang, slow down or fail.

// exportScene has two cells, two kinds of worker and 20 tenants, one of which is large.
type exportScene struct {
	*cellsRig

	large, small []string
}

// exportsTaking returns exports that take some times as long as usual.
func exportsTaking(times float64) jobKind { return longJobs(1.5*times, 2.5*times).interactive() }

const hanging = 300 // times as long as usual

// afterACalmMinute runs a scene, which must submit the further exports itself.
func afterACalmMinute(t *testing.T, scene func(exportScene)) {
	t.Helper()
	skipInSampleUnlessRace(t)
	t.Parallel()

	fleet := slices.Concat(workersOf(3, 4, "export"), workersOf(2, 6, "notify"))
	runCells(t, layout{cells: 2, seed: 1, fleet: fleet}, func(r *cellsRig) {
		all := r.spread("t", 20)
		r.steady("", all[:1], exportsTaking(1), 0.08, 60)
		r.steady("", all[1:], exportsTaking(1), 0.12, 60)
		r.steady("", all, shortJobs, 0.03, 200)
		r.sleepUntil(60)
		scene(exportScene{r, all[:1], all[1:]})
	})
}

// goOn submits the usual number of exports, which take some times as long as usual.
func (s exportScene) goOn(large, small float64) {
	s.steady("", s.large, exportsTaking(large), 0.08*large, 200)
	s.steady("", s.small, exportsTaking(small), 0.12*small, 200)
}

func (s exportScene) lookAfter(d time.Duration) *pb.GetOverviewResponse {
	pause(s.alive, d)
	return must(call[*pb.GetOverviewResponse](s.client, &pb.GetOverviewRequest{}))
}

func isSlowExport(p *pb.Problem) bool {
	return p.GetKind() == problem.OperationHangs && p.GetName() == "export"
}

func TestAnOperationThatSlowsForAllTenantsComesFirst(t *testing.T) {
	for name, times := range map[string]float64{"it hangs": hanging, "it is slower": 5} {
		t.Run(name, func(t *testing.T) {
			afterACalmMinute(t, func(s exportScene) {
				s.goOn(times, times)
				for range 3 {
					all := s.lookAfter(20 * time.Second).GetConditions()
					if len(all) == 0 || !isSlowExport(all[0]) || all[0].GetTenants() < 2 ||
						slices.ContainsFunc(all[1:], isSlowExport) {
						s.Errorf("at %.0f s, the conditions are %v", s.now(), all)
					}
				}
			})
		})
	}
}

func TestAnImportOfSlowerJobsDoesNotHideTheSlowdown(t *testing.T) {
	for name, times := range map[string]float64{"slower": 4, "as usual": 1} {
		t.Run(name, func(t *testing.T) {
			afterACalmMinute(t, func(s exportScene) {
				s.enqueue(s.rand, "", s.large[0], exportsTaking(times), 400)
				s.goOn(times, times)
				o := s.lookAfter(45 * time.Second)

				if slices.ContainsFunc(o.GetConditions(), isSlowExport) != (times > 1) {
					s.Errorf("the conditions are %v", o.GetConditions())
				}
				if a := problem.DelayOfParty(append(o.GetOwnDoing(), nil)[0]); a.Cause != cause.OwnVolume {
					s.Errorf("the reason is %s", a.Label())
				}
			})
		})
	}
}

func TestOneTenantsHangIsNotTheOperations(t *testing.T) {
	afterACalmMinute(t, func(s exportScene) {
		s.goOn(hanging, 1)
		for range 3 {
			for _, p := range s.lookAfter(20 * time.Second).GetConditions() {
				if isSlowExport(p) || strings.Contains(p.GetDetail(), "Jobs of export") {
					s.Errorf("at %.0f s: %s %s", s.now(), p.GetSummary(), p.GetDetail())
				}
			}
		}
	})
}

func TestTheJobsOfKilledWorkersDoNotRunLonger(t *testing.T) {
	afterACalmMinute(t, func(s exportScene) {
		s.enqueue(s.rand, "", s.large[0], exportsTaking(1), 200)
		s.goOn(1, 1)
		pause(s.alive, 5*time.Second)
		s.killWorkers(2)

		for range 12 {
			o := s.lookAfter(5 * time.Second)
			if slices.ContainsFunc(o.GetConditions(), isSlowExport) {
				s.Errorf("at %.0f s, the conditions are %v", s.now(), o.GetConditions())
			}
			for _, row := range o.GetChanges().GetRows() {
				if row.GetName() == "export" && slices.Contains(row.GetChanged(), "run_time") {
					s.Errorf("at %.0f s, the changes have %v", s.now(), row)
				}
			}
		}
	})
}

func TestAProvidersOutageIsNotBlamedOnOtherTenants(t *testing.T) {
	for name, load := range map[string]func(exportScene){
		"retries fill the slots": func(s exportScene) {
			// The large tenant's cell gets most of the load. No tenant there submits enough for a
			// surge, which would make it a cause of its own.
			var neighbors []string
			for i := 1; i < len(s.small); i += 2 {
				neighbors = append(neighbors, s.small[i])
			}
			s.steady("", s.large, exportsTaking(1), 0.12, 200)
			s.steady("", neighbors, exportsTaking(1), 0.13, 200)
			s.steady("", s.small, exportsTaking(1), 0.08, 200)
		},
		"retries spend a budget": func(s exportScene) {
			s.goOn(1, 1)
			s.mustCall(&pb.CreateBudgetRequest{
				Id: "api", Limit: "4/s", Operations: map[string]int32{"export": 1},
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			afterACalmMinute(t, func(s exportScene) {
				load(s)
				s.failJobsWith(errors.New("HTTP 503"))
				pause(s.alive, 25*time.Second)
				for range 8 {
					for _, x := range s.lookAfter(5 * time.Second).GetIncidents() {
						if a := problem.DelayOfIncident(x); a.Responsible() == cause.OtherTenants {
							s.Errorf("at %.0f s, the cause is %s", s.now(), a.Label())
						}
					}
				}
			})
		})
	}
}
