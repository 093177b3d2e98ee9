package console

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestAnEvacuationIsOneOperation(t *testing.T) {
	queued := &pb.Migration{
		Id: "m", Tenant: "acme", Source: "cell-a", Target: "cell-b",
		Gates: []*pb.Gate{{Verdict: pb.GateVerdict_GATE_VERDICT_FAIL, Evidence: "others go first"}},
	}
	api := &fakeAPI{}
	api.answer("ListMigrations", &pb.ListMigrationsResponse{Migrations: []*pb.Migration{queued}})
	api.answer("GetMigration", &pb.GetMigrationResponse{Migration: queued})
	api.answer("ListCells", &pb.ListCellsResponse{Cells: []*pb.Cell{{
		Name: "cell-a", Phase: pb.CellPhase_CELL_PHASE_CORDONED,
		Evacuation: &pb.Evacuation{
			TenantsMoved: 1200, TenantsHeld: 2, TenantsLeft: 300, TimeLeft: durationpb.New(time.Minute),
		},
	}}})

	got := textOf(t, api, "cells")
	for text, want := range map[string]bool{
		"evacuating": true, "1,200 tenants moved, 2 held, 300 left; about": true,
		"cordoned": false, "Blocked": false,
	} {
		if strings.Contains(got, text) != want {
			t.Errorf("the presence of %q is not %t in %q", text, want, got)
		}
	}

	if got := textOf(t, api, "cells?move=m"); !strings.Contains(got, "Blocked") {
		t.Errorf("the migration's own page lacks its gate: %q", got)
	}
}

func TestPlacementTellsIdleFromUnknown(t *testing.T) {
	api := &fakeAPI{}
	api.answer("ShowPlacement", &pb.ShowPlacementResponse{Cells: []*pb.Cell{
		{Name: "silent", Tenants: 7},
		{Name: "idle", Tenants: 9, Used: 0.15, UsedBy: "jobs", Traffic: &pb.Traffic{
			JobsPerSecond: new(0.0), JobsPerSecondPeak: new(150.0), BacklogBytes: new(int64(2048)),
		}},
	}})

	got := textOf(t, api, "placement")
	for _, want := range []string{"silent – – – – 7", "idle 15 % jobs 0 150 2 KiB 9"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}

func TestCellsShowTheirLoad(t *testing.T) {
	api := &fakeAPI{}
	api.answer("GetOverview", &pb.GetOverviewResponse{Cells: []*pb.CellOverview{
		{Cell: "east", Waiting: 40, Workers: 3, Slots: 4711},
	}})
	api.answer("ListCells", &pb.ListCellsResponse{Cells: []*pb.Cell{{
		Name: "east", Tenants: 9, Used: 0.15, UsedBy: "jobs", Traffic: &pb.Traffic{
			JobsPerSecond: new(120.0), JobsPerSecondPeak: new(150.0), BacklogBytes: new(int64(2048)),
		},
	}}})

	got := textOf(t, api, "cells")
	for _, want := range []string{
		"is serving, with 120 jobs/s over the last minute.", "15 % jobs 120 150 2 KiB 9 40 3",
	} {
		if !strings.Contains(got, want) || strings.Contains(got, "4,711") {
			t.Errorf("got %q, want it to contain %q and no slots", got, want)
		}
	}

	// Without the control plane, the load is unknown and not zero.
	api.answer("ListCells", nil)
	got = textOf(t, api, "cells")
	for _, want := range []string{"1 cell is serving.", "– – – – – 40 3"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}

func TestAPendingCheckIsNoProblem(t *testing.T) {
	const warn, fail = pb.GateVerdict_GATE_VERDICT_WARN, pb.GateVerdict_GATE_VERDICT_FAIL
	for label, gates := range map[string][]*pb.Gate{
		"Pending:": {
			{Name: "errors", Verdict: warn, Evidence: "too few windows of batch to judge"},
			{Name: "seed", Verdict: fail, Evidence: "jobs of batch are still to be copied"},
		},
		"Warning:":              {{Name: "wait", Verdict: warn, Evidence: "batch would wait 2m"}},
		"Blocks the migration:": {{Name: "workers", Verdict: fail, Evidence: "no live worker"}},
	} {
		api := &fakeAPI{}
		api.answer("ListCells", &pb.ListCellsResponse{})
		api.answer("GetMigration", &pb.GetMigrationResponse{Migration: &pb.Migration{Id: "m", Gates: gates}})

		got := textOf(t, api, "cells?move=m")
		for _, g := range gates {
			if want := g.GetName() + " " + label + " " + g.GetEvidence(); !strings.Contains(got, want) {
				t.Errorf("got %q, want it to contain %q", got, want)
			}
		}
		if strings.Contains(got, "Blocked") != (label == "Blocks the migration:") {
			t.Errorf("%s the summary is wrong in %q", label, got)
		}
	}
}

func TestPagesSayWhyNothingMoves(t *testing.T) {
	const unpin = "fairlead cell update --pinned-workers=false a"
	const create = "fairlead cell create spare-1"

	api := &fakeAPI{}
	api.answer("GetAutopilot", &pb.GetAutopilotResponse{Autopilot: &pb.Autopilot{
		Obstacles: []*pb.AutopilotObstacle{{Text: "a may have pinned workers.", Command: unpin}},
		Whales:    []*pb.AutopilotWhale{{Tenant: "acme", State: "waiting", Commands: []string{create}}},
	}})
	for _, page := range []string{"cells", "placement"} {
		got := textOf(t, api, page)
		for _, want := range []string{"a may have pinned workers.", unpin, create} {
			if !strings.Contains(got, want) {
				t.Errorf("%s lacks %q: %q", page, want, got)
			}
		}
	}

	for want, plan := range map[string]*pb.PlacementPlan{
		"The cells are balanced": {},
		unpin:                    {Held: []string{unpin}},
		create: {
			Whales: []*pb.Whale{{Tenant: "acme", Held: "no spare", Commands: []string{create}}},
		},
	} {
		api.answer("PlanPlacement", &pb.PlanPlacementResponse{Plan: plan})
		got := textOf(t, api, "do/rebalance")
		if !strings.Contains(got, want) ||
			strings.Contains(got, "are balanced") != strings.Contains(want, "are balanced") {
			t.Errorf("for %v, got %q, want %q", plan, got, want)
		}
	}
}

func TestASilentCellHasNoCurrentRate(t *testing.T) {
	api := &fakeAPI{}
	api.answer("ListCells", &pb.ListCellsResponse{Cells: []*pb.Cell{
		{Name: "cell-a", Traffic: &pb.Traffic{JobsPerSecond: new(731.0)}},
	}})

	for why, shown := range map[string]bool{"": true, "there was no response": false} {
		api.answer("GetOverview", &pb.GetOverviewResponse{
			Cells: []*pb.CellOverview{{Cell: "cell-a", Problem: why}},
		})
		if got := textOf(t, api, "cells"); strings.Contains(got, "731") != shown {
			t.Errorf("with the problem %q, the presence of the rate is not %t in %q", why, shown, got)
		}
	}
}

func TestTimelineUsesTheWordsOfTheSteps(t *testing.T) {
	api := &fakeAPI{}
	api.answer("GetMigration", &pb.GetMigrationResponse{Migration: &pb.Migration{
		Id: "m", Tenant: "acme", Events: []*pb.MigrationEvent{{What: "commit batch at 7"}},
	}})

	if got := textOf(t, api, "cells?move=m"); !strings.Contains(got, "drain and cut over batch") {
		t.Errorf("the timeline lacks the cutover: %q", got)
	}
}

func TestPlacementSaysHowItCountsASplitTenant(t *testing.T) {
	for second, want := range map[string]bool{"a": false, "b": true} {
		api := &fakeAPI{}
		api.answer("ShowPlacement", &pb.ShowPlacementResponse{
			Cells: []*pb.Cell{{Name: "a"}, {Name: "b"}},
			Assignments: []*pb.Assignment{
				{Tenant: "acme", Cell: "a"},
				{Tenant: "acme", Cell: second},
				{Tenant: "hooli", Cell: "b"},
			},
		})

		if got := textOf(t, api, "placement"); strings.Contains(got, "counts twice") != want {
			t.Errorf("in a and %s, the presence of the note is not %t: %q", second, want, got)
		}
	}
}

func TestTheCleanupOfAMigrationIsAutomatic(t *testing.T) {
	m := &pb.Migration{State: pb.MigrationState_MIGRATION_STATE_DRAINING, NextStep: "clean up"}
	if got, want := migrationSummary(m).Lead, "The next step is automatic: clean up."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
