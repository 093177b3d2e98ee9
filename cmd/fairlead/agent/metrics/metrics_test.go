package metrics

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/cellserver/statusservice"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/shed"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement/fleet"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// fakeAgent provides every source of metrics, and the largest possible summary.
type fakeAgent struct {
	leads     bool
	moreCells int
}

func (f fakeAgent) Stats() consensus.Stats           { return consensus.Stats{Leader: f.leads} }
func (fakeAgent) Disk() (consensus.DiskSpace, error) { return consensus.DiskSpace{}, nil }
func (fakeAgent) Clocks() consensus.ClockStatus      { return consensus.ClockStatus{} }
func (fakeAgent) Occupancy() replica.Occupancy       { return replica.Occupancy{} }
func (fakeAgent) Recovery() state.Recovery           { return state.Recovery{} }
func (fakeAgent) HoldsLen() int                      { return 0 }
func (fakeAgent) TenantsLen() int                    { return 100_000 }

func (fakeAgent) Peers(context.Context) ([]consensus.PeerStatus, error) {
	voter := consensus.Peer{Voter: true}
	return []consensus.PeerStatus{
		{Peer: voter, Known: true},
		{Peer: voter, Known: true, LastContact: time.Minute},
		{Peer: voter},
		{Known: true},
	}, nil
}

func (fakeAgent) Unplaced(cell.TenantID) iter.Seq[state.Tenant] {
	return slices.Values(make([]state.Tenant, unplacedMax+1))
}

func (f fakeAgent) Cells(cell.ID) iter.Seq[state.Cell] {
	cells := make([]state.Cell, 1+f.moreCells)
	for i := range cells {
		cells[i].ID = cell.ID(fmt.Sprint("cell-", i))
	}
	return slices.Values(cells)
}

func (fakeAgent) LiveMigrations() iter.Seq[state.Migration] {
	return slices.Values([]state.Migration{
		{State: migrate.Seeding, Held: "paused"},
		{State: migrate.Seeding},
	})
}

func (f fakeAgent) Overload() (shed.Status, bool) {
	return shed.Status{Mode: shed.Enforce}, f.leads
}

func (f fakeAgent) Summary() (measure.Summary, bool) {
	var c measure.ClassSummary
	for i := range measure.CellOperationsMax + 1 {
		op := measure.OperationSummary{Name: fmt.Sprint("op", i), Cost: 1_500_000}
		op.Wait.Add(200 * time.Millisecond)
		c.Operations = append(c.Operations, op)
	}
	for i := range measure.ReasonsMax + 1 {
		c.Refused = append(c.Refused, measure.Count{Name: fmt.Sprint("REASON_", i)})
	}
	for i := range cause.Reason(cause.Count) {
		c.TenantsBroken = append(c.TenantsBroken, measure.Count{Name: i.String()})
	}
	c.PeriodsMissed, c.WaitParts = c.TenantsBroken, []measure.Part{{Name: "no_worker"}}
	c.OnTime[measure.Overload], c.Late[measure.Overload] = 7, 2
	s := measure.Summary{Slots: 38, IdleElsewhere: 4, Classes: [2]measure.ClassSummary{c, c}}
	s.Classes[cell.ClassBatch.Index()].SlotsWanted = 12
	s.Plans = []measure.PlanSummary{{Name: "free", Rejected: 4}}
	for i := range measure.LoadsMax + 1 {
		s.Loads = append(s.Loads, measure.OperationLoad{
			Operation: cell.Operation(fmt.Sprint("op", i)), Ready: 5, Running: 2,
			OldestWait: time.Minute, Wanted: 10.0 / 3, Backlog: 4,
			Floating: &measure.FloatingLoad{Running: 1, Wanted: 2, WithBacklog: 6},
		})
	}
	return s, f.leads
}

func everyProblem() *fairleadv1.Health {
	h := &fairleadv1.Health{}
	for kind := problem.CellDown; int(kind) < len(fairleadv1.ProblemKind_name); kind++ {
		h.Problems = append(h.Problems,
			&fairleadv1.Problem{Kind: kind, Severity: problem.Critical, Name: "x", Count: 50})
	}
	for _, name := range []string{"", problem.Revocations} {
		h.Problems = append(h.Problems,
			&fairleadv1.Problem{Kind: problem.StaleBackup, Severity: problem.Warning, Name: name, Count: 1})
	}
	return h
}

func (f fakeAgent) report() *statusservice.Report {
	if !f.leads {
		return nil
	}
	return &statusservice.Report{Health: everyProblem(), Inventory: &statusservice.Inventory{
		SchedulesStalled: 2, Budgets: []statusservice.BudgetBacklog{{ID: "sms", Jobs: 3}},
	}}
}

func (f fakeAgent) sources() Sources {
	log := func() Log { return f }
	return Sources{
		Role: "gateway", Messages: &Messages{}, CertificateExpires: time.Now, Routes: &Routes{
			Heard: time.Now, Forwarded: func() (int64, int64) { return 1, 1 },
			CutOff: func() bool { return false },
		},
		Memory:     func() replica.Memory { return replica.Memory{} },
		PacerPause: func() float64 { return 0 },
		Refusals: func() map[string]int64 {
			return map[string]int64{"CELL_OVERLOADED": 1, "NOT_APPLIED": 1}
		},
		Cell: &Cell{Name: "cell-a", Log: log, Server: f, Report: f.report},
		Control: &Control{
			KeyRejections: func() map[controlserver.KeyFailure]int64 {
				return map[controlserver.KeyFailure]int64{{Reason: "expired", Platform: true}: 411}
			},
			Health: func() *fairleadv1.Health { return everyProblem() },
			Survey: func() *reconcile.Survey { return &reconcile.Survey{} },
			Log:    log, View: func() ControlView { return f },
			Copies: func() controlserver.CostCopies { return controlserver.CostCopies{} },
			Backups: func() *fairleadv1.GetBackupStatusResponse {
				return &fairleadv1.GetBackupStatusResponse{}
			},
			Fleet: func() (*fleet.Status, int64) {
				return &fleet.Status{Cells: map[cell.ID]fleet.Staffing{"cell-a": {}}}, 0
			},
		},
	}
}

func (f fakeAgent) scrape(t *testing.T) string {
	t.Helper()
	w := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, Path, nil)
	Handler(f.sources()).ServeHTTP(w, r)
	return w.Body.String()
}

func TestValues(t *testing.T) {
	text := fakeAgent{leads: true}.scrape(t)
	for _, want := range []string{
		`health_problem{cell="cell-a",kind="failing_jobs",name="x",severity="critical"} 50`,
		`health_problem{cell="",kind="dead_agents",name="x",severity="critical"} 50`,
		`schedules{cell="cell-a",state="stalled"} 2`,
		`budget_waiting_jobs{budget="sms",cell="cell-a"} 3`,
		`plan_jobs_total{cell="cell-a",event="rejected",plan="free"} 4`,
		`slots{cell="cell-a"} 34`, `slots_available{cell="cell-a"} 38`,
		`slots_wanted{cell="cell-a",class="batch"} 12`,
		`slots_wanted{cell="cell-a",class="interactive"} 0`,
		`jobs_started_total{cell="cell-a",class="batch",condition="overload"} 9`,
		`jobs_late_total{cell="cell-a",class="batch",condition="overload"} 2`,
		`wait_seconds_bucket{cell="cell-a",class="batch",operation="op0",le="0.1"} 0`,
		`wait_seconds_bucket{cell="cell-a",class="batch",operation="op0",le="0.5"} 1`,
		`cost_total{cell="cell-a",class="batch",operation="op0"} 1.5`,
		`operation_jobs_ready{cell="cell-a",operation="op0"} 5`,
		`operation_jobs_running{cell="cell-a",operation="op0"} 2`,
		`operation_wait_oldest_seconds{cell="cell-a",operation="op0"} 60`,
		`operation_slots_wanted{cell="cell-a",operation="op0"} 3.333`,
		`operation_slots_wanted_with_backlog{cell="cell-a",operation="op0"} 7.333`,
		`raft_voters_reachable{cell="cell-a",log="cell"} 1`,
		`migrations{state="seeding"} 2`, `migrations_held 1`, `control_tenants_unplaced 1000`,
	} {
		if !strings.Contains(text, "\nfairlead_"+want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
	problems, err := promlint.New(strings.NewReader(text)).Lint()
	if len(problems) > 0 || err != nil {
		t.Error(problems, err)
	}
}

func TestFamiliesAreBounded(t *testing.T) {
	text := fakeAgent{leads: true, moreCells: SeriesMax}.scrape(t)
	for family := range strings.SplitSeq(text, "# HELP ") {
		if series := strings.Count(family, "\n") - 2; series > SeriesMax {
			t.Errorf("%d series: %.60s", series, family)
		}
	}
}

// An autoscaler that sums over agents must count each cell once.
func TestFollowerDescribesOnlyItself(t *testing.T) {
	text := fakeAgent{}.scrape(t)
	for name, want := range map[string]bool{
		"raft_leader": true, "room_jobs": true, "slots": false, "control": false,
		"migrations":            false,
		"raft_voters_reachable": false,
	} {
		if got := strings.Contains(text, "fairlead_"+name); got != want {
			t.Errorf("has %s: %v", name, got)
		}
	}
}

func (fakeAgent) Hits() (map[cellserver.HitKind]int64, []cellserver.ObservedHits) {
	return map[cellserver.HitKind]int64{{Limit: "quota", Action: admit.Observed}: 1},
		[]cellserver.ObservedHits{{Tenant: "acme", Limit: "quota", Count: 1}}
}
