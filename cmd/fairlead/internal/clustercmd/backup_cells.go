package clustercmd

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/control/backup"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// agentsWait is how long the control plane may take to hear from a lost cell's agents, or to
	// miss them. rebuildWait limits the other steps of a rebuild.
	agentsWait  = 30 * time.Second
	rebuildWait = 3 * time.Minute
	rebuildPoll = 250 * time.Millisecond
	// cellProbesMax limits the cells that are probed at a time.
	cellProbesMax = 16
)

// await repeats pending until it returns no reason to wait. After most, it returns a problem with
// that reason.
func (cr *clusterRestore) await(
	ctx context.Context, most time.Duration, what, remedy string, pending func() (string, error),
) error {
	shown := cr.session.NewProgress()
	defer shown.End()
	deadline := time.Now().Add(most)
	return cli.Poll{Interval: rebuildPoll}.Until(ctx, func() (bool, error) {
		why, err := pending()
		if why == "" || err != nil {
			return true, err
		}
		if time.Now().After(deadline) {
			return true, failure.New(failure.TimedOut, what).Because(output.Safe(why)).Fix(remedy)
		}
		shown.Updatef("%s: %s", what, why)
		return false, nil
	})
}

// restoreCells restores the cell of --cell, or every lost cell, onto its own agents.
func (cr *clusterRestore) restoreCells(ctx context.Context) error {
	lost, serving, err := cr.findLost(ctx)
	if err != nil {
		return err
	}

	if len(lost)+len(serving) == 0 {
		cr.session.Notef("Every cell is serving its own data, so none was restored.")
		return cmp.Or(cr.awaitRecovery(ctx), cr.newRestore().report())
	}

	if len(lost) > 0 {
		planned, err := cr.planCells(ctx, slices.Concat(lost, serving))
		if err != nil {
			return err
		}

		cr.session.Notef("%s Cells to rebuild from their empty agents: %s.", planned.plan(),
			cli.CommaList(lost))
		if cr.session.DryRun {
			cr.session.Notef("Dry run: nothing was changed.")
			return planned.report()
		}

		if err := cr.session.Confirm(ctx, cr.session.Yes, "Restore?"); err != nil {
			return err
		}
		if err := cr.rebuild(ctx, lost); err != nil {
			return err
		}
	}

	if err := cr.awaitRecovery(ctx); err != nil {
		return err
	}

	r, err := cr.planCells(ctx, slices.Concat(lost, serving)) // migrations have ended meanwhile
	if err != nil {
		return err
	}

	r.rebuilt = len(lost) > 0
	return r.execute(ctx)
}

// findLost returns the cells to rebuild, and the serving cells whose tenants are to be restored.
func (cr *clusterRestore) findLost(ctx context.Context) (lost, serving []string, err error) {
	list, err := restoreCall(ctx, cr.session, "list the cells", cr.session.Cells.ListCells,
		&pb.ListCellsRequest{})
	if err != nil {
		return nil, nil, err
	}

	cells := slices.DeleteFunc(list.GetCells(), func(c *pb.Cell) bool {
		idle := c.GetPhase() == pb.CellPhase_CELL_PHASE_FORMING || c.GetAbandonTime() != nil
		return (cr.all && idle && c.GetTenants() == 0) || (!cr.all && c.GetName() != cr.cell)
	})
	if len(cells) == 0 && !cr.all {
		return nil, nil, failure.New(failure.NotFound, "cell "+cr.cell+" does not exist").
			Fix("check the name; to restore the tenants of a deleted cell, add --into CELL")
	}

	alive := make([]bool, len(cells))
	probes, probing := errgroup.WithContext(ctx)
	probes.SetLimit(cellProbesMax)

	for i, c := range cells {
		probes.Go(func() (err error) {
			alive[i], err = cr.probe(probing, c.GetName())
			return err
		})
	}

	if err := probes.Wait(); err != nil {
		return nil, nil, err
	}

	for i, c := range cells {
		name := c.GetName()
		saved := backup.File(cr.backupOf(name), backup.CellFile(name))
		switch {
		case !alive[i]:
			lost = append(lost, name)
		case saved != nil && !proto.Equal(saved.GetCellCreateTime(), c.GetCreateTime()),
			cr.overwrite && !cr.all:
			serving = append(serving, name) // it was rebuilt, by an interrupted restore for example
		case !cr.all:
			return nil, nil, failure.New(failure.Refused,
				"cell "+name+" is serving, and its data is newer than the backup").
				Fix("to replace the jobs of all its tenants anyway, add --overwrite")
		}
	}
	return lost, serving, nil
}

// probe reports whether a cell is serving. If it is not, it waits for the cell's empty agents.
func (cr *clusterRestore) probe(ctx context.Context, name string) (serving bool, err error) {
	remedy := "start all its agents with empty state directories and repeat the command, or use " +
		"another cell with: " + display.Command("backup restore", display.Flag("cell", name)) + " --into CELL"
	problem := "cell " + name + " is not ready to be rebuilt"
	err = cr.await(ctx, agentsWait, problem, remedy, func() (string, error) {
		resp, err := restoreCall(ctx, cr.session, "check the cell "+name,
			cr.session.Restores.RebuildCell, &pb.RebuildCellRequest{Name: name, DryRun: true})
		serving = resp.GetServing()
		return resp.GetWaiting(), err
	})
	return serving, err
}

// planCells verifies the backups of the cells' current tenants, and returns their restore.
func (cr *clusterRestore) planCells(ctx context.Context, cells []string) (*cellRestore, error) {
	r := cr.newRestore()
	for _, name := range cells {
		placed, err := r.tenantsIn(ctx, name)
		if err != nil {
			return nil, err
		}

		found, err := cr.gather(ctx, name, placed)
		if err == nil && !cr.all && len(placed) > 0 {
			err = cr.checkSaved(name, found)
		}
		if err == nil {
			err = cr.dropDeleted(ctx, found)
		}
		if err != nil {
			return nil, err
		}

		for _, tenant := range placed {
			row := planRow(found, tenant)
			row.Cell = name
			r.addRows(row)
		}
	}
	return r, nil
}

// rebuild abandons the lost cells and forms them again. All are abandoned first, because a recovery
// or a migration may be waiting for any of them.
func (cr *clusterRestore) rebuild(ctx context.Context, lost []string) error {
	for _, name := range lost {
		r, err := cr.planCells(ctx, []string{name})
		if err != nil {
			return err
		}

		r.lost = name
		if err := cr.awaitMissed(ctx, r); err != nil {
			return err
		}
		if err := r.planAbandon(ctx); err != nil {
			return err
		}

		r.rows = nil // the cell is lost even if every tenant is rejected
		if err := r.abandonLost(ctx); err != nil {
			return err
		}
	}

	const remedy = "check the agents' logs and fairlead cluster recovery status, then repeat the command"
	const problem = "the cells are not rebuilt yet"
	return cr.await(ctx, rebuildWait, problem, remedy, func() (why string, err error) {
		for _, name := range lost {
			resp, err := restoreCall(ctx, cr.session, "rebuild the cell "+name,
				cr.session.Restores.RebuildCell, &pb.RebuildCellRequest{Name: name})
			if err != nil {
				return "", err
			}
			if !resp.GetServing() {
				why = name + ": " + resp.GetWaiting()
			}
		}
		return why, nil
	})
}

// awaitMissed waits until the control plane has missed r's lost cell for long enough to abandon it.
func (cr *clusterRestore) awaitMissed(ctx context.Context, r *cellRestore) error {
	const remedy = "stop all its agents, and repeat the command"
	problem := "cell " + r.lost + " is not known to be lost"
	return cr.await(ctx, agentsWait, problem, remedy, func() (string, error) {
		if why := cli.RejectionOf(r.tryAbandon(ctx)); why.GetReason() == "CELL_ALIVE" {
			return "the control plane has heard from it recently", nil
		}
		return "", context.Cause(ctx) // the next steps report other errors
	})
}

// awaitRecovery waits until a restored control plane agrees with the cells, and mentions the
// tenants that no backup has.
func (cr *clusterRestore) awaitRecovery(ctx context.Context) error {
	const remedy = "run fairlead cluster recovery status, then repeat the command"
	const problem = "the recovery has not finished"
	var resp *pb.GetRecoveryResponse
	err := cr.await(ctx, rebuildWait, problem, remedy, func() (why string, err error) {
		resp, err = restoreCall(ctx, cr.session, "get the recovery", cr.session.Cluster.GetRecovery,
			&pb.GetRecoveryRequest{PageSize: cli.PageSizeMax})
		if resp.GetRecovery().GetActive() {
			why = recoveryProblem(resp.GetRecovery()).Why
		}
		return why, err
	})
	held := func(h *pb.HeldTenant) bool { return len(h.GetCells()) > 0 }
	if slices.ContainsFunc(resp.GetTenants(), held) {
		cr.session.Notef("Warning: some tenants are held for your decision: see fairlead " +
			"cluster recovery status.")
	}
	return err
}
