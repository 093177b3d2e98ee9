package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// fakeOperator is a control plane that starts the whale's migration after some polls. Each further
// poll advances the migration by one state, up to last.
type fakeOperator struct {
	fairleadv1connect.CellServiceClient
	fairleadv1connect.MigrationServiceClient
	fairleadv1connect.PlacementServiceClient

	polls       int // until the whale is detected; -1 for never
	blocked     int // polls that report a failing gate
	unavailable int // polls that get no response
	last        fairleadv1.MigrationState
	earlier     *fairleadv1.Migration // from before the flood

	plans     int // calls to the placement service
	migration *fairleadv1.Migration
}

func (f *fakeOperator) PlanPlacement(
	context.Context, *fairleadv1.PlanPlacementRequest,
) (*fairleadv1.PlanPlacementResponse, error) {
	f.plans++
	plan := &fairleadv1.PlacementPlan{
		Whales: []*fairleadv1.Whale{{Tenant: "acme", Verdict: "watch", Text: "is large"}},
	}
	if f.plans > 1 {
		plan.Whales = append(plan.Whales, &fairleadv1.Whale{
			Tenant: whaleName, Verdict: "watch", Text: "has 80 % of pool",
		})
	}
	return &fairleadv1.PlanPlacementResponse{Plan: plan}, nil
}

func (f *fakeOperator) PlanMigration(
	context.Context, *fairleadv1.PlanMigrationRequest,
) (*fairleadv1.PlanMigrationResponse, error) {
	return &fairleadv1.PlanMigrationResponse{
		Jobs: 7, Pause: durationpb.New(40 * time.Millisecond),
	}, nil
}

// declare starts the migration, as the autopilot would.
func (f *fakeOperator) declare() {
	f.migration = &fairleadv1.Migration{
		Id: "mig-1", Tenant: whaleName, Source: poolCell, Target: whaleCell,
		State: fairleadv1.MigrationState_MIGRATION_STATE_DECLARED, Attempt: 1, Reason: "whale",
		Actor: "control",
		Events: []*fairleadv1.MigrationEvent{{
			Actor: "control", What: "declared", Why: "has 90 % of pool",
		}},
	}
	for i, c := range []fairleadv1.Class{
		fairleadv1.Class_CLASS_BATCH, fairleadv1.Class_CLASS_INTERACTIVE,
	} {
		f.migration.Lanes = append(f.migration.Lanes, &fairleadv1.MigrationLane{
			Class: c, Phase: fairleadv1.LanePhase_LANE_PHASE_MOVED, Owner: whaleCell,
			Pause: durationpb.New(time.Duration(30+20*i) * time.Millisecond),
		})
	}
}

func (f *fakeOperator) GetMigration(
	_ context.Context, req *fairleadv1.GetMigrationRequest,
) (*fairleadv1.GetMigrationResponse, error) {
	if f.unavailable > 0 {
		f.unavailable--
		return nil, connect.NewError(connect.CodeUnavailable, errors.New("no leader"))
	}
	if req.GetTenant() == whaleName && f.migration == nil {
		if f.polls == 0 {
			f.declare()
		}
		f.polls--
	}
	switch {
	case f.migration == nil && f.earlier == nil:
		return nil, rejection.New(connect.CodeNotFound, &fairleadv1.Rejection{
			Reason: rejection.ReasonNotFound, Message: "it has no migration",
		})
	case f.migration == nil:
		return &fairleadv1.GetMigrationResponse{Migration: proto.CloneOf(f.earlier)}, nil
	case req.GetId() == "":
	case f.blocked > 0:
		f.blocked--
		f.migration.Gates = []*fairleadv1.Gate{{
			Name: "workers", Verdict: fairleadv1.GateVerdict_GATE_VERDICT_FAIL,
			Evidence: fmt.Sprintf("%d offer echo, of many", f.blocked),
		}}
	case f.migration.GetState() != f.last:
		f.migration.Gates = nil
		f.migration.State++
	}
	return &fairleadv1.GetMigrationResponse{Migration: proto.CloneOf(f.migration)}, nil
}

// runMove runs the demo's migration against f.
func runMove(t *testing.T, f *fakeOperator) (r *whaleReport, logged string, err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := newClusterDemo(Config{}, whaleBlueprint(), nil)
		w := &whaleDemo{clusterDemo: s, placement: f, migrations: f}
		r = &whaleReport{clusterReport: s.report("--whale")}
		err = w.move(t.Context(), r)
		logged = strings.Join(w.logged(), "\n") + "\n"
	})
	return r, logged, err
}

// The demo waits until the whale is detected, and logs each change of status once.
func TestMove(t *testing.T) {
	f := &fakeOperator{
		polls: 40, blocked: 2, unavailable: 1,
		last: fairleadv1.MigrationState_MIGRATION_STATE_CUT_OVER,
	}
	r, logged, err := runMove(t, f)
	if err != nil || !r.Moved() ||
		time.Duration(r.Migration.Pause.Predicted) != 40*time.Millisecond ||
		r.Migration.Took <= 0 || why(r.migration) != "has 90 % of pool" ||
		time.Duration(r.DetectedAfter) < 2*time.Second {
		t.Fatalf("%v: %+v", err, r)
	}
	for _, want := range []string{
		"placement (watch): the tenant whale has 80 % of pool\n",
		"placement: the tenant whale has 90 % of pool\n",
		"control automatically starts migrating it to whale-home, ",
		"not yet: workers: 1 offer echo, of many\n", "migration: 2/6 Copying the jobs\n",
		"migration: 3/6 Shadowing pool to compare both copies\n",
		"migration: 5/6 Fenced, drained and cut over interactive jobs (50ms)\n",
	} {
		if strings.Count(logged, want) != 1 {
			t.Errorf("the log does not have %q exactly once:\n%s", want, logged)
		}
	}
	if n := strings.Count(logged, "not yet"); n != 1 || strings.Contains(logged, "acme") {
		t.Errorf("a blocker is logged %d times, or another whale is logged:\n%s", n, logged)
	}
}

// A migration that began before the flood is ignored.
func TestMoveOfALaterFlood(t *testing.T) {
	f := &fakeOperator{
		polls: 9, last: fairleadv1.MigrationState_MIGRATION_STATE_CUT_OVER,
		earlier: &fairleadv1.Migration{
			Id: "mig-0", Tenant: whaleName,
			State: fairleadv1.MigrationState_MIGRATION_STATE_ROLLED_BACK,
		},
	}
	if r, _, err := runMove(t, f); err != nil || !r.Moved() || r.migration.GetId() != "mig-1" {
		t.Errorf("%v: %+v", err, r)
	}
}

// TestMoveThatFails checks that an undetected whale is an error, and that the report describes a
// slow or reversed migration.
func TestMoveThatFails(t *testing.T) {
	_, _, err := runMove(t, &fakeOperator{polls: -1})
	if !errors.Is(err, errUndetected) ||
		!strings.Contains(err.Error(), "the tenant whale has 80 % of pool") ||
		!strings.Contains(err.Error(), detectMax.String()) {
		t.Errorf("undetected whale: %v", err)
	}
	r, logged, err := runMove(t, &fakeOperator{
		polls: 1, last: fairleadv1.MigrationState_MIGRATION_STATE_SEEDING,
	})
	if err != nil || r.Moved() || time.Duration(r.Migration.Took) < moveMax ||
		!strings.Contains(logged, errSlow.Error()) {
		t.Errorf("a slow migration: %v, %v\n%s", err, time.Duration(r.Migration.Took), logged)
	}
	r, _, err = runMove(t, &fakeOperator{
		polls: 1, last: fairleadv1.MigrationState_MIGRATION_STATE_DECLARED, blocked: 1_000_000,
	})
	if err != nil || r.Moved() || !strings.Contains(r.Status(), "not yet: workers: ") {
		t.Errorf("closed gates: %v, %s", err, r.Status())
	}
	r, _, err = runMove(t, &fakeOperator{
		polls: 1, last: fairleadv1.MigrationState_MIGRATION_STATE_CATCHING_UP, unavailable: 1000,
	})
	if err == nil || r.Moved() {
		t.Errorf("no response: %v", err)
	}
}

func TestWhaleCounts(t *testing.T) {
	done := func(id string, lost int32) *fairleadv1.Job {
		return &fairleadv1.Job{
			Id: id, State: fairleadv1.JobState_JOB_STATE_SUCCEEDED, LostAttempts: lost,
		}
	}
	waiting := &fairleadv1.Job{Id: "a", State: fairleadv1.JobState_JOB_STATE_READY}
	for name, tc := range map[string]struct {
		entry  traffic.Job
		listed []*fairleadv1.Job
		want   whaleCounts
	}{
		"done once": {
			traffic.Job{ID: "a", Runs: []string{"a"}},
			[]*fairleadv1.Job{done("a", 0)},
			whaleCounts{Accepted: 1, Completed: 1},
		},
		"not listed": {
			traffic.Job{ID: "a", Runs: []string{"a"}}, nil, whaleCounts{Accepted: 1, Lost: 1},
		},
		"listed, and not done": {
			traffic.Job{ID: "a"}, []*fairleadv1.Job{waiting}, whaleCounts{Accepted: 1, Lost: 1},
		},
		"in both cells": {
			traffic.Job{ID: "a", Runs: []string{"a"}},
			[]*fairleadv1.Job{done("a", 0), done("a", 0)},
			whaleCounts{Accepted: 1, Completed: 1, Twice: 1},
		},
		"duplicate job": {
			traffic.Job{ID: "a", Runs: []string{"a", "b"}},
			[]*fairleadv1.Job{done("a", 0), done("b", 0)},
			whaleCounts{Accepted: 1, Completed: 1, Twice: 1},
		},
		"run twice": {
			traffic.Job{ID: "a", Runs: []string{"a", "a"}},
			[]*fairleadv1.Job{done("a", 0)},
			whaleCounts{Accepted: 1, Completed: 1, Twice: 1},
		},
		"recorded rerun": {
			traffic.Job{ID: "a", Runs: []string{"a", "a"}},
			[]*fairleadv1.Job{done("a", 1)},
			whaleCounts{Accepted: 1, Completed: 1, Again: 1},
		},
		"rejected": {traffic.Job{Err: io.EOF}, nil, whaleCounts{Errors: 1}},
		"rejected but stored": {
			traffic.Job{Err: io.EOF, Runs: []string{"x"}},
			[]*fairleadv1.Job{done("x", 0)},
			whaleCounts{Errors: 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := &ledger{}
			l.Add(tc.entry)
			r := &whaleReport{}
			r.count(l, tc.listed)
			if r.Migration.whaleCounts != tc.want {
				t.Errorf("%+v, want %+v", r.Migration.whaleCounts, tc.want)
			}
		})
	}
}

func TestHandlerRecordsEveryRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := &ledger{}, time.Now()
		l.Add(traffic.Job{ID: "a"}, traffic.Job{ID: "b"})
		for _, n := range []int{0, 0, 999} { // the last is from an earlier demo
			task := &worker.Task{ID: "a", Payload: client.JSON(order{N: n})}
			if _, err := l.handle(t.Context(), task); err != nil {
				t.Fatal(err)
			}
		}
		j := l.Of(traffic.All)[0]
		if len(j.Runs) != 2 || !j.Start.Equal(began) || j.End.Sub(began) != whaleService {
			t.Errorf("recorded %+v, want two runs and the times of the first", j)
		}
		if n := l.missing(); n != 1 {
			t.Errorf("%d jobs are missing, want 1", n)
		}
		if _, err := l.handle(t.Context(), &worker.Task{Payload: client.JSON("x")}); err == nil {
			t.Error("a malformed payload was accepted")
		}
	})
}

func TestFiguresIncludeAnOldBacklog(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(1000+second, 0) }
	l := &ledger{}
	l.marks = [marks]time.Time{at(0), at(10), at(15), at(20)}
	l.Add(traffic.Jobs{
		{Submitted: at(0), Start: at(1), End: at(2)},
		{Submitted: at(0)},
		{Submitted: at(19)},
		{Tenant: 1, Submitted: at(16), Start: at(17), End: at(18)},
	}...)
	const second = traffic.Millis(time.Second)
	want := period{Whale: service{0, 20 * second}, Neighbors: service{0.2, second}}
	if got := l.periods(at(20)); got.After != want || got.Before.Whale.JobsPerSecond != 0.1 {
		t.Errorf("the periods are %+v", got)
	}
	whale := &clusterApp{ledger: l, index: whaleTenant, timed: true}
	if got := whale.tally(at(20)).note; got != "p95 wait "+seconds(20*time.Second) {
		t.Errorf("the live view shows %q", got)
	}
}

func TestWhaleReport(t *testing.T) {
	f := &fakeOperator{polls: 1, last: fairleadv1.MigrationState_MIGRATION_STATE_CUT_OVER}
	r, _, err := runMove(t, f)
	if err != nil {
		t.Fatal(err)
	}
	const ms = traffic.Millis(time.Millisecond)
	r.Waits.Before, r.Waits.During, r.Waits.After = 20*ms, 90*ms, 21*ms
	r.Periods.Before.Whale.JobsPerSecond, r.Periods.After.Whale.JobsPerSecond = 50, 20
	r.Migration.whaleCounts = whaleCounts{Accepted: 9, Completed: 9}
	text, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	var got struct {
		Detected  string `json:"detected"`
		Migration struct {
			State  string `json:"state"`
			Reason string `json:"reason"`
			Actor  string `json:"actor"`
			Lost   *int   `json:"lost"`
			Twice  *int   `json:"twice"`
			Errors *int   `json:"client_errors"`
			Pause  struct {
				P50 float64 `json:"p50"`
				P99 float64 `json:"p99"`
			} `json:"pause_ms"`
		} `json:"migration"`
		Waits struct {
			Before float64 `json:"before"`
			During float64 `json:"during"`
			After  float64 `json:"after"`
		} `json:"neighbours_wait_ms"`
	}
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	m := got.Migration
	if got.Detected != "placement: the tenant whale has 90 % of pool" || m.Reason != "whale" ||
		m.Actor != "control" {
		t.Errorf("%s", text)
	}
	if m.State != "cut_over" || m.Lost == nil || *m.Lost != 0 || m.Twice == nil ||
		m.Errors == nil || m.Pause.P50 != 30 || m.Pause.P99 != 50 {
		t.Errorf("%s", text)
	}
	if got.Waits.Before != 20 || got.Waits.During != 90 || got.Waits.After != 21 {
		t.Errorf("%s", text)
	}
	summary := strings.Join(r.summary(), " ")
	if !strings.Contains(summary, "at most 50 ms") || !strings.Contains(summary, "50.0 to 20.0") {
		t.Errorf("the summary is %q", summary)
	}
	for _, width := range []int{0, 30, 100} {
		text := r.Text(width)
		for _, want := range []string{
			"Lost           0", "Client errors  0", "50.0     0.0   20.0", "--keep",
		} {
			if !strings.Contains(text, want) {
				t.Errorf("the text lacks %q:\n%s", want, text)
			}
		}
	}
}

// The whale is not pinned, every cell has an agent, and the control plane moves whales
// automatically.
func TestWhaleBlueprint(t *testing.T) {
	b := whaleBlueprint()
	if !slices.Contains(b.control, "FAIRLEAD_AGENT_DEMAND_HOUR="+demandHour.String()) {
		t.Errorf("control runs with %v", b.control)
	}
	if b.tenants[whaleTenant] != (Tenant{Name: whaleName}) {
		t.Errorf("the first tenant is %+v", b.tenants[whaleTenant])
	}
	for name := range b.cells {
		found := false
		for _, a := range b.agents() {
			found = found || a.Cell == name
		}
		if !found {
			t.Errorf("the cell %s has no agent", name)
		}
	}
}
