package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/control/restore"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const cellRestoreHelp = `With --cell, the file is a cell's snapshot, and its tenants (all, or those
in --tenant) are copied into that cell. A tenant is restored only into a cell where it has had no
jobs, and leaves its current cell only if --lost names that cell. Jobs that were waiting or running
at the time of the snapshot run again, and later changes are lost. Repeat the command to continue an
interrupted restore. The exit code is 4 if a tenant is rejected.`

const cellRestoreExamples = `
  fairlead cluster snapshot restore cell-a.snap --cell cell-b --lost cell-a --dry-run
  fairlead cluster snapshot restore cell-a.snap --cell cell-b --lost cell-a --tenant acme`

const (
	// restoreConcurrency is how many tenants are restored at a time. Most of the time is spent
	// waiting for log writes.
	restoreConcurrency = 4
	// restoreOutageMax is how long a call is retried. It allows for an election or a restart of the
	// target cell.
	restoreOutageMax = time.Minute
	// restoreChunkBytes is the approximate size of a chunk. A chunk becomes one entry in the
	// target's log, and the cell's other tenants wait for it.
	restoreChunkBytes = 64 << 10
	// rebuildChunkBytes replaces it in cells that were just rebuilt, where every tenant is waiting
	// for the restore.
	rebuildChunkBytes = 256 << 10
)

// The outcomes of a tenant's restore.
const (
	restoreDone     = "restored"
	restoreBefore   = "restored before"
	restoreEmptied  = "started empty"
	restoreAborted  = "aborted"
	restoreRejected = "refused"
	restoreFailed   = "failed"
	restoreKept     = "kept"
	restorePlanned  = "to restore"
	restoreToEmpty  = "to start empty"
)

// cellRestoreFlags are the flags of a restore into a cell.
type cellRestoreFlags struct {
	tenants          []string
	lost             string
	restEmpty, abort bool
	resume           bool
}

func (f *cellRestoreFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.tenants, "tenant", nil,
		"with --cell, restore only this `tenant`; repeatable")
	flags.StringVar(&f.lost, "lost", "",
		"with --cell, the `cell` that is permanently lost; it is abandoned, and deleted once it has "+
			"no tenants")
	flags.BoolVar(&f.restEmpty, "rest-empty", false,
		"with --lost, start the lost cell's tenants that are not in the snapshot with no jobs")
	flags.BoolVar(&f.abort, "abort", false,
		"with --cell, remove the data of an interrupted restore instead of restoring")
	resumeFlag(cmd, &f.resume)
}

func (f *cellRestoreFlags) check(cmd *cobra.Command, target string) error {
	for _, name := range []string{"tenant", "lost", "rest-empty", "abort"} {
		if target == "" && cmd.Flags().Changed(name) {
			return failure.Usagef("specify the cell to restore into with --cell",
				"--%s applies only to a cell's snapshot", name)
		}
	}

	for i, name := range f.tenants {
		id, err := cell.ParseTenantID("--tenant", name)
		if err != nil {
			return err
		}
		f.tenants[i] = string(id)
	}

	switch {
	case cmd.Flags().Changed("lost") && f.lost == target:
		return failure.Usagef("restore into another cell", "--lost and --cell both name %s", target)
	case f.restEmpty && f.lost == "":
		return failure.Usagef("specify the cell with --lost", "--rest-empty requires --lost")
	}

	return errors.Join(cli.Exclusive(cmd, "tenant", "rest-empty"), cli.Exclusive(cmd, "abort", "rest-empty"),
		cli.Exclusive(cmd, "abort", "dry-run"), cli.Exclusive(cmd, "abort", "resume"),
		cli.NotEmpty(cmd, "lost"))
}

// restoreRow is one tenant of a restore, and also the machine-readable output.
type restoreRow struct {
	Tenant  string `json:"tenant"`
	Waiting int64  `json:"waiting"`
	Running int64  `json:"running"`
	Ended   int64  `json:"ended"`
	Outcome string `json:"outcome"`
	Why     string `json:"why,omitempty"`
	// Cell is set if the tenant is restored into a cell other than --cell.
	Cell string `json:"cell,omitempty"`

	saved restore.Tenant
	err   error // why it failed
	// optional is set if the tenant is only checked for an unfinished restore. A rejection then means
	// that it has its data from elsewhere.
	optional bool
}

// cellRestore holds the state of one restore into a cell.
type cellRestore struct {
	*cellRestoreFlags
	session *cli.Session
	saved   time.Time // of the oldest snapshot
	target  string    // empty if each row has its cell
	targets []string  // the cells that share the lost cell's tenants, if there are several
	rows    []*restoreRow
	// overwrite allows deleting the tenants' current data. rebuilt is true if this command has
	// rebuilt the cells, and so has already shown the plan.
	overwrite, rebuilt bool
	holds              bool // see checkHolds

	// loss is the effect of abandoning the lost cell, or nil if it cannot be abandoned. discard
	// lists the tenants whose migration copies are older than the file.
	loss    *pb.AbandonCellResponse
	discard []string

	mu     sync.Mutex // guards the progress
	shown  *cli.Progress
	jobs   int64 // the total to copy
	copied int64
}

func restoreCell(a *cli.App, cmd *cobra.Command, f *cellRestoreFlags, path string) error {
	in, size, err := openSnapshot(path)
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // only read

	ctx, r := cmd.Context(), &cellRestore{cellRestoreFlags: f, target: a.Cell}
	if r.session, err = a.Connect(cmd, cli.RoleAdmin); err != nil {
		return err
	}

	file, err := readSavedCell(ctx, a, in, size)
	if err != nil {
		return err
	}
	if err := r.choose(ctx, file); err != nil {
		return err
	}
	if r.holds, err = checkHolds(ctx, r.session, f.resume || f.abort); err != nil {
		return err
	}

	defer noteRemainingHold(ctx, r.session)
	return r.execute(ctx)
}

// execute checks the rows, and restores or aborts them.
func (r *cellRestore) execute(ctx context.Context) error {
	if err := r.planAbandon(ctx); err != nil {
		return err
	}
	if r.abort {
		err := r.each(ctx, "looked at", r.abortOne, restorePlanned)
		r.rows = slices.DeleteFunc(r.rows, func(row *restoreRow) bool {
			return row.Outcome != restoreAborted && row.Outcome != restoreFailed
		})
		return errors.Join(err, r.report())
	}
	if err := r.checkRows(ctx); err != nil {
		return err
	}
	r.rows = slices.DeleteFunc(r.rows, func(row *restoreRow) bool {
		return row.optional && row.Outcome == restoreRejected
	})

	// A tenant without jobs moves without a migration, and so remains in its old cell's state.
	if r.targetsText() != "" && len(r.tenants) == 0 && r.count(restoreRejected) < len(r.rows) {
		r.rows = slices.DeleteFunc(r.rows, func(row *restoreRow) bool {
			hasTarget := cmp.Or(row.Cell, r.target) != ""
			return hasTarget && row.saved[0].Empty && row.saved[1].Empty && row.Outcome == restoreRejected
		})
	}
	if r.session.DryRun {
		noteEndedWaits(r.session.App, r.loss)
		r.session.Notef("%s Dry run: nothing was changed.", r.plan())
		return r.report()
	}
	return r.run(ctx)
}

// checkRows finds out which tenants can be restored.
func (r *cellRestore) checkRows(ctx context.Context) error {
	unchecked := make([]restoreRow, len(r.rows))
	for i, row := range r.rows {
		unchecked[i] = *row
	}

	err := r.each(ctx, "checked", r.checkOne, restorePlanned, restoreToEmpty)
	if err != nil || r.lost == "" || r.loss != nil || r.tryAbandon(ctx) != nil {
		return err
	}

	// The cell has come to count as lost during the checks. Without a plan, the first tenant's
	// restore would abandon it, and the migrating tenants would keep copies older than the file.
	for i, row := range r.rows {
		*row = unchecked[i]
	}
	if err := r.planAbandon(ctx); err != nil {
		return err
	}
	return r.each(ctx, "checked", r.checkOne, restorePlanned, restoreToEmpty)
}

// choose lists the selected tenants.
func (r *cellRestore) choose(ctx context.Context, file *restore.Snapshot) error {
	found := restore.Tenants{}
	found.Add(file, func(id cell.TenantID) bool {
		return len(r.tenants) == 0 || slices.Contains(r.tenants, string(id))
	})
	r.saved, r.rows = file.Saved, planRows(found)

	for _, name := range r.tenants {
		if _, ok := found[cell.TenantID(name)]; !ok {
			return failure.New(failure.NotFound,
				"the snapshot does not contain tenant "+output.Safe(name)).
				Fix("list its tenants by running the command with --dry-run and without --tenant")
		}
	}

	if !r.restEmpty {
		return nil
	}

	left, err := r.tenantsIn(ctx, r.lost)
	for _, name := range left {
		if row := planRow(found, name); row.Outcome == restoreToEmpty {
			r.addRows(row)
		}
	}
	return err
}

func (r *cellRestore) addRows(rows ...*restoreRow) {
	for _, row := range rows {
		if row.saved.Whole() && row.saved.Time().Before(r.saved) {
			r.saved = row.saved.Time()
		}
	}
	r.rows = append(r.rows, rows...)
}

// tenantsIn returns the tenants that are placed in a cell, or none if it was deleted.
func (r *cellRestore) tenantsIn(ctx context.Context, name string) ([]string, error) {
	all, err := r.assignmentsIn(ctx, name)
	return slices.Compact(cli.TextsOf(all, (*pb.Assignment).GetTenant)), err
}

// assignmentsIn returns the assignments of those tenants' lanes.
func (r *cellRestore) assignmentsIn(ctx context.Context, name string) ([]*pb.Assignment, error) {
	var all []*pb.Assignment
	req := &pb.ShowPlacementRequest{Cell: name, PageSize: cli.PageSizeMax}
	fetch := func() (*pb.ShowPlacementResponse, error) {
		return restoreCall(ctx, r.session, "list the tenants of "+name,
			r.session.Placement.ShowPlacement, req)
	}
	for resp, err := range cli.Pages(req, fetch) {
		if err != nil {
			return nil, ignoreNotFound(err)
		}
		all = append(all, resp.GetAssignments()...)
	}
	return all, nil
}

func ignoreNotFound(err error) error {
	if err != nil && failure.Explain(err).Code == failure.NotFound {
		return nil
	}
	return err
}

func restoreCall[Req, Resp any](
	ctx context.Context, s *cli.Session, doing string,
	method func(context.Context, Req) (Resp, error), req Req,
) (Resp, error) {
	return cli.CallWithRetry(ctx, s, restoreOutageMax, false, doing, method, req)
}

// each calls do for the tenants that have one of the outcomes, a few at a time. A tenant that is
// rejected or fails does not affect the others. each returns an error only if every tenant fails.
func (r *cellRestore) each(
	ctx context.Context, done string, do func(context.Context, *restoreRow) error, outcomes ...string,
) error {
	rows := slices.DeleteFunc(slices.Clone(r.rows), func(row *restoreRow) bool {
		return !slices.Contains(outcomes, row.Outcome)
	})

	r.shown = r.session.NewProgress()
	defer r.shown.End()
	var workers sync.WaitGroup
	var finished atomic.Int64
	outages := targetOutages{counts: map[string]int{}}
	for first := range restoreConcurrency {
		workers.Go(func() {
			for i := first; i < len(rows) && ctx.Err() == nil; i += restoreConcurrency {
				err := outages.try(cmp.Or(rows[i].Cell, r.target), func() error { return do(ctx, rows[i]) })
				if why, rejected := restore.Rejected(err); rejected {
					rows[i].Outcome, rows[i].Why = restoreRejected, why
				} else if err != nil && ctx.Err() == nil {
					rows[i].fail(err)
				}
				r.show(0, fmt.Sprintf("%s of %s tenants %s", display.Number(finished.Add(1)),
					display.Number(int64(len(rows))), done))
			}
		})
	}

	workers.Wait()
	if failed := failedRows(rows); len(failed) > 0 && len(failed) == len(r.rows) {
		return failed[0].err
	}
	return context.Cause(ctx)
}

// show adds to the number of copied jobs and updates the progress.
func (r *cellRestore) show(copied int64, last string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.copied += copied
	if r.jobs > 0 {
		last = fmt.Sprintf("%s of %s jobs copied; %s", display.Number(r.copied), display.Number(r.jobs), last)
	}
	r.shown.Updatef("%s", last)
}

// client returns the client that restores a row's tenant.
func (r *cellRestore) client(row *restoreRow) restore.Client {
	c := restore.Client{
		Service: r.session.Restores, Retry: r.retry, Progress: r.show, ChunkBytes: restoreChunkBytes,
		Tenant: row.Tenant, Saved: row.saved, Cell: cmp.Or(row.Cell, r.target), LostCell: r.lost,
		Overwrite: r.overwrite,
	}
	if r.rebuilt {
		c.ChunkBytes = rebuildChunkBytes
	}
	return c
}

func (r *cellRestore) retry(
	ctx context.Context, doing string, attempt func(context.Context) error,
) error {
	return r.session.Retry(ctx, restoreOutageMax, false, doing, attempt)
}

func (r *cellRestore) checkOne(ctx context.Context, row *restoreRow) error {
	needed, err := r.client(row).Check(ctx)
	if err == nil && !needed {
		row.Outcome = restoreBefore
	}
	return err
}

func (r *cellRestore) count(outcome string) (n int) {
	for _, row := range r.rows {
		if row.Outcome == outcome {
			n++
		}
	}
	return n
}

// targetsText names the cells that the operator chose, if any.
func (r *cellRestore) targetsText() string { return cmp.Or(r.target, strings.Join(r.targets, ", ")) }

// plan describes what the restore would do.
func (r *cellRestore) plan() string {
	var runs int64
	for _, row := range r.rows {
		if row.Outcome == restorePlanned {
			runs += row.Waiting + row.Running
		}
	}

	text := fmt.Sprintf("The snapshot was saved at %s. Tenants to restore into %s: %d, with %s "+
		"unfinished jobs, which can run again even if they have run since.",
		r.session.TimeWithAge(timestamppb.New(r.saved)), cmp.Or(r.targetsText(), "their cells"),
		r.count(restorePlanned), display.Number(runs))
	if r.overwrite {
		text += " Their current jobs, schedules and idempotency keys will be deleted."
	}
	if n := r.count(restoreToEmpty); n > 0 {
		text += fmt.Sprintf(" To start without jobs: %d.", n)
	}
	if n := r.count(restoreRejected); n > 0 {
		text += fmt.Sprintf(" Rejected: %d.", n)
	}
	if n := r.count(restoreFailed); n > 0 {
		text += fmt.Sprintf(" Failed: %d.", n)
	}
	if r.abandons() {
		text += fmt.Sprintf(" %s will be permanently abandoned.", r.lost)
	}
	if r.lost != "" {
		text += fmt.Sprintf(" %s will be deleted once it has no tenants.", r.lost)
	}
	return text
}

func (r *cellRestore) run(ctx context.Context) error {
	todo := r.count(restorePlanned) + r.count(restoreToEmpty)
	if todo == 0 && !r.abandons() && (r.lost == "" || r.count(restoreBefore) == 0) {
		return errors.Join(r.endHolds(ctx), r.report())
	}

	noteEndedWaits(r.session.App, r.loss)
	if !r.rebuilt {
		r.session.Notef("%s", r.plan())
	}
	if err := r.session.Confirm(ctx, r.session.Yes || r.rebuilt, "Restore?"); err != nil {
		return err
	}
	if err := r.abandonLost(ctx); err != nil {
		return err
	}

	for _, row := range r.rows {
		if row.Outcome == restorePlanned {
			r.jobs += row.Waiting + row.Running + row.Ended
		}
	}

	if err := r.each(ctx, "done", r.restoreOne, restorePlanned, restoreToEmpty); err != nil {
		p := *failure.Explain(err)
		p.What = fmt.Sprintf("the restore stopped after %d of %d tenants: %s",
			r.count(restoreDone)+r.count(restoreEmptied), todo, p.What)
		p.Remedy = resumeRemedy
		return &p
	}

	if err := r.endHolds(ctx); err != nil {
		return errors.Join(err, r.report())
	}
	if r.count(restoreFailed) > 0 { // the lost cell stays for the next run
		return r.report()
	}
	if err := r.dropLost(ctx); err != nil {
		return errors.Join(err, r.report())
	}

	r.session.Hintf("fairlead placement check")
	return r.report()
}

func (r *cellRestore) restoreOne(ctx context.Context, row *restoreRow) error {
	if err := r.dropStrayCopies(ctx, row); err != nil {
		return err
	}

	needed, err := r.client(row).Run(ctx)
	switch {
	case err != nil:
		return err
	case row.Outcome == restoreToEmpty:
		row.Outcome = restoreEmptied
	case needed:
		row.Outcome = restoreDone
	default:
		row.Outcome = restoreBefore
	}
	return nil
}

func (r *cellRestore) abortOne(ctx context.Context, row *restoreRow) error {
	aborted, err := r.client(row).Abort(ctx)
	if aborted {
		row.Outcome = restoreAborted
	}
	return err
}
