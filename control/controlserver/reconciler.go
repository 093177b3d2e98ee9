package controlserver

import (
	"context"
	"errors"
	"maps"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/reconcile"
)

// reconciler carries out the decisions of package reconcile during one term of leadership.
type reconciler struct {
	server     *Server
	leadership *leadership
	tried      map[cell.TenantID]reconcile.Tried // guarded by the placer's lock
}

// step carries out the next actions. A failed action is decided again in the next step.
func (x *reconciler) step(ctx context.Context) {
	if err := x.leadership.placer.lock(ctx); err != nil {
		return
	}
	defer x.leadership.placer.unlock()
	view, observed := x.server.machine.View(), x.leadership.observed()
	observed.Tried, observed.Placing = x.tried, x.server.pending.creating() // after the view, so that none is missed
	perCell := make(map[cell.ID][]reconcile.Action)
	for _, action := range reconcile.Step(view, observed, x.server.instant(), *x.server.cfg.Reconcile) {
		switch a := action.(type) {
		case reconcile.Propose:
			if err := x.proposeDecision(ctx, a.Command); errors.Is(err, consensus.ErrNotLeader) || ctx.Err() != nil {
				return
			}
		case reconcile.OpenLog:
			perCell[a.Cell] = append(perCell[a.Cell], a)
		case reconcile.AddPeer:
			perCell[a.Cell] = append(perCell[a.Cell], a)
		case reconcile.Unplaceable:
			x.tried[a.Tenant] = a.Tried
		}
	}
	for id, actions := range perCell {
		x.leadership.link(id).enqueue(actions)
	}
	x.forgetTried()
}

// forgetTried drops tenants that have been placed or deleted.
func (x *reconciler) forgetTried() {
	view := x.server.machine.View()
	maps.DeleteFunc(x.tried, func(id cell.TenantID, _ reconcile.Tried) bool {
		_, placed := homeOf(view, id)
		_, exists := view.Tenant(id)
		return placed || !exists
	})
}

func (x *reconciler) proposeDecision(ctx context.Context, c command.Command) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	res, err := x.server.proposeAs(ctx, actorControl, c)
	if err != nil {
		x.server.cfg.Log.WarnContext(ctx, "decision not applied; deciding again",
			"command", command.Name(c), "subject", command.Subject(c), "error", err)
		return err
	}
	x.server.cfg.Log.InfoContext(ctx, "control plane decision applied",
		"command", command.Name(c), "subject", command.Subject(c))
	if a, ok := c.(command.Assign); ok {
		x.leadership.placer.snapshot = nil // the decision was made on another snapshot
		x.leadership.link(a.Cell).sendSoon(policyRef{tenant: a.Tenant})
	}
	if a, ok := c.(command.AdvanceMigration); ok {
		x.leadership.moves.notifyCells(&res.Migration.Record, a.Event)
	}
	return nil
}
