package users

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	canaryTime = time.Second
	// moveRecovery is how long gateways and workers may take to follow a tenant.
	moveRecovery = 3 * time.Second
)

// stops are what the operator waits for during a manual migration.
type stops struct {
	// shadowing is called when the copy is complete, and divided when only the batch class has
	// switched.
	shadowing, divided func()
}

// migrate moves a tenant to the other cell, and reports whether the migration began.
func (r *run) migrate(ctx context.Context, in incident) bool {
	t := in.tenant
	m := ledger.Move{
		Begin: r.Now(), Tenant: t.Name, Source: t.Cell,
		Target: CellA,
	}
	if t.Cell == CellA {
		m.Target = CellB
	}
	defer r.disturb(ledger.Disturbance{What: in.String(), Tenant: t.Name})(moveRecovery)

	err := ensure(ctx, r.api.tenants.UpdateTenant,
		&pb.UpdateTenantRequest{Id: t.Name, Placement: &pb.PlacementRules{}})
	if err == nil && in.action == evacuate {
		err = ensure(ctx, r.api.cells.EvacuateCell, &pb.EvacuateCellRequest{Name: t.Cell})
	} else if err == nil {
		err = ensure(ctx, r.api.migrations.StartMigration, &pb.StartMigrationRequest{
			Tenant: t.Name, Target: m.Target,
			Options: &pb.MigrationOptions{
				CanaryTime: durationpb.New(canaryTime),
				Manual:     in.action == moveAborted || in.stops != nil,
			},
		})
	}
	if err != nil {
		m.State = "not started: " + err.Error()
	}

	if err == nil && in.stops != nil {
		r.switchByHand(ctx, *in.stops, &m)
	}
	for err == nil && !m.Ended && sleep(ctx, pollEvery/2) {
		if got, err := ask(ctx, r.api.migrations.GetMigration,
			&pb.GetMigrationRequest{Tenant: t.Name}); err == nil {
			r.steer(ctx, in.action, got.GetMigration(), &m)
		}
	}
	got, _ := ask(ctx, r.api.tenants.GetTenant, &pb.GetTenantRequest{Id: t.Name})
	m.Got, m.End = got.GetTenant().GetCell(), r.Now()+moveRecovery
	r.Update(func(h *ledger.History) { h.Moves = append(h.Moves, m) })
	return err == nil
}

// switchByHand switches the classes of a manual migration. If it gets stuck, the ledger reports
// that the migration has not ended.
func (r *run) switchByHand(ctx context.Context, at stops, m *ledger.Move) {
	await := func(reached func(*pb.Migration) bool) {
		for end := r.Now() + patience; r.Now() < end && sleep(ctx, pollEvery/4); {
			request := &pb.GetMigrationRequest{Tenant: m.Tenant}
			got, _ := ask(ctx, r.api.migrations.GetMigration, request)
			if reached(got.GetMigration()) {
				return
			}
		}
	}
	switchClass := func(class pb.Class) {
		await(func(seen *pb.Migration) bool {
			if slices.ContainsFunc(seen.GetLanes(), func(l *pb.MigrationLane) bool {
				return l.GetClass() == class && l.GetOwner() == m.Target
			}) {
				return true
			}

			// If it is too early for that, the next poll tries again.
			_, _ = r.api.migrations.ControlMigration(ctx, &pb.ControlMigrationRequest{
				Id: seen.GetId(), Action: pb.MigrationAction_MIGRATION_ACTION_SWITCH, Class: class,
			})
			return false
		})
	}

	await(func(seen *pb.Migration) bool {
		return seen.GetState() == pb.MigrationState_MIGRATION_STATE_READY
	})
	m.Shadowed.Begin = r.Now()
	at.shadowing()
	m.Shadowed.End = r.Now()

	switchClass(pb.Class_CLASS_BATCH)
	at.divided()
	switchClass(pb.Class_CLASS_INTERACTIVE)
}

// steer notes a migration's state, and takes the operator's next step.
func (r *run) steer(ctx context.Context, goal action, seen *pb.Migration, m *ledger.Move) {
	state := seen.GetState()
	m.State, m.Obstacle = string(stateOf(state.String(), "MIGRATION_STATE_")), seen.GetHeld()
	for _, g := range seen.GetGates() {
		if g.GetVerdict() == pb.GateVerdict_GATE_VERDICT_FAIL {
			m.Obstacle += " " + g.GetName() + ": " + g.GetEvidence()
		}
	}

	switched := state == pb.MigrationState_MIGRATION_STATE_CUT_OVER ||
		state == pb.MigrationState_MIGRATION_STATE_DRAINING
	var next pb.MigrationAction
	switch {
	case state == pb.MigrationState_MIGRATION_STATE_RELEASED:
		m.Ended, m.Want = true, m.Target
	case state == pb.MigrationState_MIGRATION_STATE_ABORTED,
		state == pb.MigrationState_MIGRATION_STATE_ROLLED_BACK:
		m.Ended, m.Want = true, m.Source
	case goal == moveAborted && state == pb.MigrationState_MIGRATION_STATE_READY:
		next = pb.MigrationAction_MIGRATION_ACTION_ABORT
	case goal == moveBack && switched:
		next = pb.MigrationAction_MIGRATION_ACTION_REVERSE
	case switched:
		next = pb.MigrationAction_MIGRATION_ACTION_COMPLETE
	case seen.GetHeld() == "pause" || seen.GetHeld() == "attempts":
		next = pb.MigrationAction_MIGRATION_ACTION_RESUME // the manual's remedy
	}
	if next == pb.MigrationAction_MIGRATION_ACTION_UNSPECIFIED {
		return
	}

	// If it is too early for that, the next poll tries again. A completed migration keeps its state
	// for minutes, until the source has deleted its copy.
	err := ensure(ctx, r.api.migrations.ControlMigration,
		&pb.ControlMigrationRequest{Id: seen.GetId(), Action: next})
	if err == nil && next == pb.MigrationAction_MIGRATION_ACTION_COMPLETE {
		m.Ended, m.Want = true, m.Target
	}
}
