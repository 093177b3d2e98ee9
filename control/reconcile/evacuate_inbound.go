package reconcile

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement"
)

// endInbound ends the migrations that stand in the way of an evacuation. One whose target has closed
// can never switch, but would keep the turn of both its cells.
func endInbound(v state.View, o Observed, now cell.Instant, cfg Config) []Action {
	var actions []Action
	for m := range v.LiveMigrations() {
		target, _ := v.Cell(m.Target)
		if target.Phase == placement.PhaseOpen || v.Suspended(m.Tenant) {
			continue
		}

		e, ok := inboundEnd(&m.Record, target, o.silent(v, m.Target, now, cfg))
		if !ok {
			continue
		}
		e.Attempt, e.Time, e.Actor = m.Attempt, now, command.ActorControl
		if _, err := m.Apply(e); err == nil { // an abort is invalid once a class has switched
			actions = append(actions,
				Propose{command.AdvanceMigration{ID: m.ID, Expect: m.Generation, Event: e}})
		}
	}
	return actions
}

// inboundEnd returns the event that ends a migration whose target is not open, if it should end.
func inboundEnd(m *migrate.Record, target state.Cell, silent bool) (migrate.Event, bool) {
	evacuates := m.Reason == string(placement.ReasonEvacuate)
	why := fmt.Sprintf("%s is %s", target.ID, target.Phase)
	if target.Evacuating {
		why = fmt.Sprintf("%s is being evacuated", target.ID)
	}

	if m.State != migrate.CutOver {
		return migrate.Event{Kind: migrate.EventAbort, Why: why}, target.Evacuating || evacuates
	}

	// The rollback window delays the tenant's next move, and only leads back to a cell that was to be
	// emptied too. The source's copy is still needed if the target's is in doubt.
	sound := m.Held == "" && !silent
	return migrate.Event{Kind: migrate.EventComplete, Why: why}, target.Evacuating && evacuates && sound
}

// lostTarget reports whether the tenant's last migration was aborted and its target is not open. The
// next one has another target, so it need not wait.
func lostTarget(v state.View, tenant cell.TenantID) bool {
	m, ok := v.MigrationOf(tenant)
	target, exists := v.Cell(m.Target)
	return ok && m.State == migrate.Aborted && exists && target.Phase != placement.PhaseOpen
}
