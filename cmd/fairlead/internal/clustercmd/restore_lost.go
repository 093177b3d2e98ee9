package clustercmd

import (
	"cmp"
	"context"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// planAbandon finds out what abandoning the --lost cell would do, and adjusts the rows accordingly.
// If the cell cannot be abandoned, either each tenant's own check explains why or the restore works
// without it.
func (r *cellRestore) planAbandon(ctx context.Context) error {
	if r.lost == "" {
		return nil
	}

	req := &pb.AbandonCellRequest{Name: r.lost, KeepTenants: true, DryRun: true}
	plan := func() (err error) {
		r.loss, err = restoreCall(ctx, r.session, "abandon the cell "+r.lost,
			r.session.Cells.AbandonCell, req)
		return err
	}
	if err := plan(); err != nil {
		r.loss = nil
		return context.Cause(ctx)
	}

	for _, m := range r.loss.GetMigrations() {
		copied := cli.InstantOrZero(m.GetCopyTime())
		if row := r.row(m.GetTenant()); row != nil && row.Outcome == restorePlanned &&
			m.GetOutcome() == string(migrate.OutcomeCopy) &&
			migrate.PreferBackup(cell.InstantOf(row.saved.Time()), copied) {
			req.DiscardCopies = append(req.DiscardCopies, m.GetTenant())
		}
	}

	r.discard = req.GetDiscardCopies()
	if len(r.discard) > 0 {
		if err := plan(); err != nil {
			return err
		}
	}

	for _, m := range r.loss.GetMigrations() {
		if row := r.row(m.GetTenant()); row != nil && m.GetOutcome() != string(migrate.OutcomeLost) {
			row.Outcome, row.Why = restoreKept, m.GetSurvivor()+" has newer data from its migration"
		}
	}
	return r.followReleased(ctx)
}

// tryAbandon returns the reason why the --lost cell cannot be abandoned now, if there is one.
func (r *cellRestore) tryAbandon(ctx context.Context) error {
	_, err := restoreCall(ctx, r.session, "abandon the cell "+r.lost, r.session.Cells.AbandonCell,
		&pb.AbandonCellRequest{Name: r.lost, KeepTenants: true, DryRun: true})
	return err
}

func (r *cellRestore) row(tenant string) *restoreRow {
	if at := slices.IndexFunc(r.rows, func(row *restoreRow) bool { return row.Tenant == tenant }); at >= 0 {
		return r.rows[at]
	}
	return nil
}

// followReleased redirects the restore of tenants that were placed elsewhere after the cell was
// abandoned to their new cells, regardless of --cell.
func (r *cellRestore) followReleased(ctx context.Context) error {
	abandoned := r.loss.GetCell().GetAbandonTime()
	if abandoned == nil {
		return nil
	}

	return r.each(ctx, "located", func(ctx context.Context, row *restoreRow) error {
		resp, err := restoreCall(ctx, r.session, "find "+row.Tenant,
			r.session.Placement.ShowPlacement, &pb.ShowPlacementRequest{Tenant: row.Tenant})
		for _, a := range resp.GetAssignments() {
			if a.GetCell() != r.lost && a.GetCell() != cmp.Or(row.Cell, r.target) &&
				!a.GetSince().AsTime().Before(abandoned.AsTime()) {
				row.Cell, row.Why = a.GetCell(), "in its new cell "+a.GetCell()
			}
		}
		return ignoreNotFound(err)
	}, restorePlanned)
}

// abandons reports whether the restore has yet to abandon the --lost cell. It does not if every
// tenant is rejected, so that a wrong file changes nothing.
func (r *cellRestore) abandons() bool {
	return r.loss != nil && r.loss.GetCell().GetAbandonTime() == nil &&
		r.count(restoreRejected)+r.count(restoreFailed) < max(len(r.rows), 1)
}

// abandonLost abandons the --lost cell. Its tenants stay unavailable until they are restored.
func (r *cellRestore) abandonLost(ctx context.Context) error {
	if !r.abandons() {
		return nil
	}
	_, err := restoreCall(ctx, r.session, "abandon the cell "+r.lost, r.session.Cells.AbandonCell,
		&pb.AbandonCellRequest{Name: r.lost, KeepTenants: true, DiscardCopies: r.discard})
	return err
}

// dropLost deletes the lost cell once it has no tenants. Gateways then send no workers to it, so
// its old jobs do not run if its agents come back.
func (r *cellRestore) dropLost(ctx context.Context) error {
	if r.lost == "" {
		return nil
	}
	if r.loss != nil {
		if err := awaitAbandoned(ctx, r.session, r.loss, abandonWait); err != nil {
			return err
		}
	}

	left, err := r.tenantsIn(ctx, r.lost)
	if err != nil {
		return err
	}

	if len(left) > 0 && r.loss != nil {
		r.session.Notef("Warning: these tenants of %s are still unavailable: %s. Restore them, "+
			"or start them without their jobs with: %s", r.lost, someNames(left, int64(len(left))),
			display.Command("cell abandon", r.lost))
		return nil
	}

	if len(left) > 0 {
		r.session.Notef("Warning: %s still has %d tenants, such as %s, and was not deleted. Keep "+
			"its agents stopped, or it will run the restored jobs again.",
			r.lost, len(left), output.Safe(left[0]))
		return nil
	}

	_, err = restoreCall(ctx, r.session, "delete the cell "+r.lost, r.session.Cells.DeleteCell,
		&pb.DeleteCellRequest{Name: r.lost})
	if err == nil {
		r.session.Notef("Deleted %s, which has no tenants left.", r.lost)
	}
	return ignoreNotFound(err)
}
