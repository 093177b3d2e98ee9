package world

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/dataplane/gateway"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// The agents in these tests work, but are as slow as with many tenants on an overloaded machine.

// runIdle runs a test on a cluster with cost records and no jobs.
func runIdle(t *testing.T, test func(*testing.T, operator)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := runInstalled(t.Context(), scenario{seed: 1, lifecycle: true}, func(o operator) {
			pause(o.alive, 5*time.Second)
			test(t, o)
		})
		if v := w.violation.Load(); v != nil {
			t.Errorf("%s: %s", v.invariant, v.detail)
		}
	})
}

// delayCalls delays each request to a node by the duration that delay returns for its path.
func (o operator) delayCalls(name string, delay func(path string) time.Duration) {
	p := o.nodes[name].running
	o.net.attach(p.alive, name, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		pause(r.Context(), delay(r.URL.Path))
		p.handler.ServeHTTP(w, r)
	}), false)
}

func (o operator) slowDown(name string, delays map[string]time.Duration) {
	o.delayCalls(name, func(path string) time.Duration { return delays[path] })
}

func TestOverviewTellsSlowAgentsFromDeadOnes(t *testing.T) {
	slow := func(d time.Duration) func(operator, string) {
		return func(o operator, name string) {
			o.slowDown(name, map[string]time.Duration{
				rpc.ClusterServiceGetClusterHealthProcedure: d,
				rpc.SituationServiceGetSituationProcedure:   d,
			})
		}
	}
	stall := func(o operator, name string) {
		until := time.Now().Add(3 * time.Second)
		o.delayCalls(name, func(string) time.Duration { return time.Until(until) })
	}

	for kind, test := range map[string]struct {
		fault  func(o operator, name string)
		want   string // in the verdict; empty if there is no problem
		within time.Duration
	}{
		"slow":    {slow(7 * time.Second), "", 8 * time.Second},
		"stalled": {stall, "", 6 * time.Second},
		"stuck":   {slow(time.Hour), "is running", 11 * time.Second},
		"dead": {
			func(o operator, name string) { o.nodes[name].crash() }, "not respond", 3 * time.Second,
		},
		"unreachable": {
			func(o operator, name string) { o.nodes[name].isolate(true) }, "not respond", 6 * time.Second,
		},
	} {
		for _, name := range []string{controlName, cellNames[0]} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				runIdle(t, func(t *testing.T, o operator) {
					test.fault(o, name)
					began := time.Now()
					resp, _ := o.mustCall(&pb.GetOverviewRequest{}).(*pb.GetOverviewResponse)

					v, healthy := resp.GetVerdict(), len(resp.GetHealth().GetProblems()) == 0
					if healthy != (test.want == "") || time.Since(began) > test.within ||
						!strings.Contains(v.GetHeadline()+v.GetLead(), test.want) {
						t.Errorf("after %v: %v", time.Since(began), v)
					}
				})
			})
		}
	}
}

func TestCostReportWaitsForASlowCell(t *testing.T) {
	for delay, complete := range map[time.Duration]bool{20 * time.Second: true, time.Hour: false} {
		runIdle(t, func(t *testing.T, o operator) {
			o.slowDown(cellNames[0], map[string]time.Duration{rpc.ReplicaServiceListHoursProcedure: delay})
			_, cells, err := o.readBill()
			if err != nil || (cells[0].GetProblem() == "") != complete {
				t.Errorf("with a delay of %v: %v, %v", delay, cells, err)
			}
		})
	}
}

func TestLongReportSurvivesAStall(t *testing.T) {
	runIdle(t, func(t *testing.T, o operator) {
		began := time.Now()
		o.delayCalls(controlName, func(path string) time.Duration {
			stalled := time.Since(began) > 5*time.Second && time.Since(began) < 10*time.Second
			if path == rpc.ContractServiceGetClusterCostProcedure || stalled && path == gateway.PathLeader {
				return 14 * time.Second
			}
			return 0
		})
		if _, _, err := o.readBill(); err != nil {
			t.Error(err)
		}
	})
}

func TestSlowMeasurementDelaysNoPolicy(t *testing.T) {
	runIdle(t, func(t *testing.T, o operator) {
		o.slowDown(o.model.homeOf(tenantIDs[0]), map[string]time.Duration{
			rpc.TenancyServiceMeasureDemandProcedure: 9 * time.Second,
		})

		for _, operation := range []string{"first", "second"} { // one of them meets a measurement
			pause(o.alive, 15*time.Second)
			began := time.Now()
			resp := o.mustCall(&pb.PauseOperationRequest{Operation: operation})
			if took := time.Since(began); took > time.Second {
				t.Errorf("a pause took %v: %v", took, resp)
			}
		}
	})
}
