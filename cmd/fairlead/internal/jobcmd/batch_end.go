package jobcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// batchEndFlags are the flags of batch cancel and batch delete.
type batchEndFlags struct{ yes, dryRun, detach bool }

func (f *batchEndFlags) add(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "count the jobs without changing anything")
	cmd.Flags().BoolVar(&f.detach, "detach", false, "do not wait until all jobs are changed")
	cli.YesFlag(cmd, &f.yes)
	return cmd
}

// confirm reports whether to go on. title is the capitalized verb, and what is its object.
func (f *batchEndFlags) confirm(
	ctx context.Context, a *cli.App, verb, title, what string,
) (bool, error) {
	if f.dryRun {
		a.Notef("Dry run: this would %s %s.", verb, what)
		return false, nil
	}
	err := a.Confirm(ctx, f.yes, title+" "+what+"?")
	return err == nil, err
}

// await waits for the bulk operation on a batch's jobs, which may be nil. An interrupt does not
// stop the operation, because the batch itself has already changed.
func (f *batchEndFlags) await(
	ctx context.Context, a *cli.App, s *cli.Session, b *fairleadv1.Bulk,
) error {
	if b == nil {
		return nil
	}
	if f.detach {
		a.Hintf("%s", suggestBulk(a, "wait", b))
		return nil
	}
	b, err := watchBulk(ctx, a, s, b, func(*fairleadv1.Bulk) bool { return false })
	if err != nil {
		return err
	}
	return bulkProblem(a, b)
}

func batchCancelCommand(a *cli.App) *cobra.Command {
	var f batchEndFlags
	return f.add(&cobra.Command{
		Use: "cancel BATCH", Short: "Cancel a batch and its unfinished jobs",
		Long: `Close a batch for good, and cancel its waiting and running jobs in a bulk operation.
No job can be added to the batch or retried afterwards.

Jobs that wait for the batch treat it as failed: --then and --on-failure jobs run, and
--on-success jobs are cancelled. The batch's webhook reports the state cancelled. A batch that has
already finished is left as it is.`,
		Example: "  fairlead batch cancel import-7 --dry-run\n  fairlead batch cancel import-7 --yes",
		Args:    batchArgument,
		RunE: a.WithSession(cli.RoleTenant,
			func(cmd *cobra.Command, args []string, s *cli.Session) error {
				return cancelBatch(cmd.Context(), a, s, &f, args[0])
			}),
	})
}

func cancelBatch(
	ctx context.Context, a *cli.App, s *cli.Session, f *batchEndFlags, id string,
) error {
	call := func(dryRun bool) (*fairleadv1.CancelBatchResponse, error) {
		return cli.CallWithRetry(ctx, a, s, s.Timeout, false, "cancel the batch "+id,
			s.Batches.CancelBatch, &fairleadv1.CancelBatchRequest{BatchId: id, DryRun: dryRun})
	}
	resp, err := call(true)
	if err != nil {
		return err
	}
	if resp.GetBatch().GetFinishTime() != nil {
		a.Notef("This batch has already finished.")
		return printBatch(a, s.Out, resp.GetBatch())
	}
	counts := resp.GetBatch().GetCounts()
	jobs := display.Count(counts.GetWaiting()+counts.GetRunning(), "unfinished job", "unfinished jobs")
	confirmed, err := f.confirm(ctx, a, "cancel", "Cancel", "the batch "+id+" and its "+jobs)
	if confirmed {
		if resp, err = call(false); err == nil {
			err = f.await(ctx, a, s, resp.GetBulk())
		}
	}
	if err == nil && resp.GetBulk() != nil && !f.detach {
		resp, err = call(true) // for the final counts
	}
	if err != nil {
		return err
	}
	return printBatch(a, s.Out, resp.GetBatch())
}

func batchDeleteCommand(a *cli.App) *cobra.Command {
	var f batchEndFlags
	return f.add(&cobra.Command{
		Use: "delete BATCH", Short: "Delete a finished batch and its jobs",
		Long: `Delete a batch, which frees its id, and delete its jobs and their results in a bulk
operation. The batch and all jobs that depend on it must have finished, so cancel it first if needed.

Follow-up jobs are kept, and webhooks that are on their way are still delivered. The jobs'
idempotency keys stay valid for the rest of their window.`,
		Example: "  fairlead batch delete import-7 --dry-run\n  fairlead batch delete import-7 --yes",
		Args:    batchArgument,
		RunE: a.WithSession(cli.RoleTenant,
			func(cmd *cobra.Command, args []string, s *cli.Session) error {
				return deleteBatch(cmd.Context(), a, s, &f, args[0])
			}),
	})
}

func deleteBatch(
	ctx context.Context, a *cli.App, s *cli.Session, f *batchEndFlags, id string,
) error {
	call := func(dryRun bool) (*fairleadv1.DeleteBatchResponse, error) {
		return cli.CallWithRetry(ctx, a, s, s.Timeout, false, "delete the batch "+id,
			s.Batches.DeleteBatch, &fairleadv1.DeleteBatchRequest{BatchId: id, DryRun: dryRun})
	}
	resp, err := call(true)
	if err != nil {
		return err
	}
	jobs := display.Count(resp.GetBatch().GetCounts().GetTotal(), "job", "jobs")
	confirmed, err := f.confirm(ctx, a, "delete", "Delete", "the batch "+id+" and its "+jobs)
	if confirmed {
		if resp, err = call(false); err == nil {
			a.Notef("Deleted the batch %s.", id)
			err = f.await(ctx, a, s, resp.GetBulk())
		}
	}
	if err != nil || s.Out.Human() {
		return err
	}
	return printBatch(a, s.Out, resp.GetBatch())
}
