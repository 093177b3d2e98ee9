package controlserver

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// planObserveTimeout limits how long a plan waits for each cell. A cell that does not respond
// becomes a blocker.
const planObserveTimeout = 3 * time.Second

// planMigrationID is the placeholder id of a migration that is only being planned.
const planMigrationID cell.MigrationID = "mig_planned"

// PlanMigration implements MigrationService. It changes nothing in the control plane or in any
// cell.
func (s migrationService) PlanMigration(
	ctx context.Context, req *pb.PlanMigrationRequest,
) (_ *pb.PlanMigrationResponse, err error) {
	defer s.convertError(ctx, &err)
	lead, errLead := s.leading()
	t, errTenant := s.tenant("tenant", req.GetTenant())
	options, errOptions := optionsOf(req.GetOptions())
	if err := cmp.Or(errLead, errTenant, errOptions); err != nil {
		return nil, err
	}

	view := s.machine.View()
	target, err := s.targetOf(lead, view, t, req.GetTarget())
	if err != nil {
		return nil, err
	}

	homes := view.Homes(t.ID())
	record, err := migrate.New(migrate.Declaration{
		ID: planMigrationID, Tenant: t.ID(), Source: homes[0].Cell, Target: target,
		Reason: migrate.ReasonOperator, Actor: s.actor(ctx), Options: options,
		Epochs: [2]cell.Epoch{homes[0].Epoch, homes[1].Epoch}, Now: s.instant(),
	})
	if err != nil {
		return nil, err
	}

	p := migrate.MakePlan(migrate.PlanInput{
		Record: record, Observed: lead.moves.observe(ctx, &record),
		Config: s.cfg.Migrate, Now: s.instant(),
	})
	p.Gates = append(p.Gates, migrationWarnings(view, &record)...)
	out := planOf(&record, p)
	if live, ok := view.MigrationOf(t.ID()); ok && !live.Done() {
		blocker := "the tenant is already being moved by migration " + string(live.ID)
		if live.State == migrate.CutOver {
			blocker = "the tenant has moved, and migration " + string(live.ID) + " is in its " +
				"rollback window: use fairlead migrate reverse to return to " + string(live.Source) +
				", or fairlead migrate complete to end the window"
		}
		if live.State == migrate.Draining {
			blocker = s.awaitWipeText(&live.Record)
		}
		out.Blockers = append(out.Blockers, blocker)
	}

	if to, ok := view.Cell(target); ok && !to.MayHold(t, reconcile.Hand(t.ID(), to)) {
		out.Blockers = append(out.Blockers, "the tenant's placement rules exclude "+string(target)+
			": choose another cell, or change them with fairlead tenant update")
	}
	return out, s.verify(ctx)
}

// migrationWarnings returns the warnings that both a plan and a start give.
func migrationWarnings(v state.View, r *migrate.Record) []migrate.Gate {
	return slices.Concat(replicasWarning(v, r), strangerWarning(v, r), limitsWarning(v, r))
}

// replicasWarning returns a warning if the target has fewer replicas than the source or the pool.
func replicasWarning(v state.View, r *migrate.Record) []migrate.Gate {
	source, _ := v.Cell(r.Source)
	target, _ := v.Cell(r.Target)
	where, most := string(source.ID), source.Replicas
	if pool := poolReplicas(v); pool > most {
		where, most = "the pool", pool
	}

	if target.Replicas >= most {
		return nil
	}
	return []migrate.Gate{gatef(migrate.GateReplicas, migrate.Warn,
		"%s has %s, but %s has %d, so the tenant would have fewer copies of its jobs",
		target.ID, display.Plural(target.Replicas, "replica"), where, most)}
}

// strangerWarning returns a warning if the target is dedicated to somebody else.
func strangerWarning(v state.View, r *migrate.Record) []migrate.Gate {
	text := reconcile.Stranger(v, r.Tenant, r.Target)
	if text == "" {
		return nil
	}
	return []migrate.Gate{gatef(string(reconcile.FindingStranger), migrate.Warn, "%s", text)}
}

// limitsWarning returns a warning if the first canary halves any of the tenant's limits.
func limitsWarning(v state.View, r *migrate.Record) []migrate.Gate {
	var budgets []cell.Budget
	for b := range v.Budgets("") {
		budgets = append(budgets, b.Budget)
	}

	t, _ := v.Tenant(r.Tenant)
	return migrate.LimitsWarning(r, &t.Policy, budgets)
}

func planOf(r *migrate.Record, p migrate.Plan) *pb.PlanMigrationResponse {
	out := &pb.PlanMigrationResponse{
		Tenant: string(r.Tenant), Source: string(r.Source), Target: string(r.Target),
		Gates: gateMessages(p.Gates), Blockers: p.Blockers, Jobs: p.Jobs,
		Bytes: p.Bytes, CopyTime: durationpb.New(p.CopyTime), Pause: durationpb.New(p.Pause),
	}
	for _, step := range p.Steps {
		out.Steps = append(out.Steps, &pb.PlannedStep{
			State: pb.MigrationState(step.State), Class: pb.Class(step.Class),
			Text: step.Text, Undo: step.Undo,
			Time: wire.Duration(step.Time),
		})
	}
	return out
}
