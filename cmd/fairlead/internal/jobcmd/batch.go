package jobcmd

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// BatchCommand returns fairlead batch.
func BatchCommand(a *cli.App) *cobra.Command {
	cmd := cli.Group("batch", "Track a group of jobs and act when all have finished",
		`A job batch tracks a group of jobs of one tenant and one class. Create the batch, submit
jobs with --batch, and close it. The batch is done when it is closed and all of its jobs have
finished. A running job may add jobs to its own batch even after it was closed, with job submit
--batch-parent.

Its jobs have the label fairlead.batch=ID, which you can use to list, cancel and retry them.`,
		`  fairlead batch create import-7
  fairlead job submit row.import --batch import-7 --batch-file rows.jsonl
  fairlead batch close import-7 --then import.report
  fairlead batch wait import-7`,
		batchCreateCommand(a), batchCloseCommand(a), batchGetCommand(a), batchListCommand(a),
		batchWaitCommand(a), batchCancelCommand(a), batchDeleteCommand(a))
	return a.AddTenantFlag(cmd)
}

// batchArgument accepts the id of one batch.
func batchArgument(cmd *cobra.Command, args []string) error {
	if err := cli.Arguments(false, "BATCH")(cmd, args); err != nil {
		return err
	}
	return cell.CheckID("BATCH", args[0])
}

func batchCreateCommand(a *cli.App) *cobra.Command {
	class, retention := cli.NewEnum("", config.ClassNames()), cli.NewDuration(0)
	var callback callbackFlags
	cmd := a.TenantCommand(cli.Spec{
		Use: "create BATCH", Short: "Create a job batch",
		Long: `Create an open batch with an id of your choice. Repeating the command changes
nothing. With --webhook, that holds only if you also pass --webhook-secret-file.

The id of a finished batch is rejected until that batch's retention ends. Give each run of a
recurring batch its own id, such as nightly-2027-01-31.`,
		Example: "  fairlead batch create import-7\n" +
			"  fairlead batch create nightly-2027-01-31 --class batch --webhook https://example.com/hooks/jobs",
		Args: batchArgument,
		Run: func(ctx context.Context, s *cli.Session) (err error) {
			req := &pb.CreateBatchRequest{BatchId: s.Arg, Class: cli.ClassOf(class.Value)}
			req.Retention = retention.IfSet(s.Cmd, "retention")
			if req.GetRetention() != nil && retention.Value == 0 {
				return cli.Positive("--retention", retention, "7d")
			}
			if req.Callback, err = readCallback(a, s.Cmd, &callback, false); err != nil {
				return err
			}
			resp, err := cli.CallWithRetry(ctx, s, s.Timeout, false, "create the batch "+s.Arg,
				s.Batches.CreateBatch, req)
			if err != nil {
				return err
			}
			b := resp.GetBatch()
			if err := batchView(a).Print(s.Out, b); err != nil {
				return err
			}
			if resp.GetDuplicate() {
				s.Notef("This batch already exists.")
			}
			if b.GetState() == pb.BatchState_BATCH_STATE_OPEN {
				s.Hintf("%s, then: %s",
					s.Suggest("job submit", "OPERATION", display.Flag("batch", s.Arg),
						display.Flag("class", cli.ClassText(b.GetClass()))),
					s.Suggest("batch close", s.Arg))
			}
			return nil
		},
	})
	cmd.Flags().Var(class, "class", "class of all jobs in the batch: interactive (default) or batch")
	cmd.Flags().Var(retention, "retention",
		"how long to keep the batch after its last job finishes, from 1m to 30d (default 24h)")
	callback.add(cmd, "the batch is done")
	return cmd
}

func batchCloseCommand(a *cli.App) *cobra.Command {
	var then, onSuccess, onFailure, payload string
	cmd := a.TenantCommand(cli.Spec{
		Use: "close BATCH", Short: "Close a batch and set its follow-up jobs",
		Long: `Close a batch to further jobs and submit its follow-up jobs, which wait for the
batch. If a quota or another limit rejects one of them, none is submitted and the batch stays
open. A follow-up job whose condition is not met is cancelled. Repeating the command creates no
duplicate jobs.`,
		Example: "  fairlead batch close import-7\n" +
			"  fairlead batch close import-7 --on-success import.publish --on-failure import.alert",
		Args: batchArgument,
		Run: func(ctx context.Context, s *cli.Session) error {
			var body *pb.Payload
			var errs []error
			if s.Given("payload") {
				body = &pb.Payload{Body: &pb.Payload_Json{Json: payload}}
				errs = append(errs, checkPayload(body, flagFields))
			}

			follower := func(flag, operation string) *pb.JobSpec {
				if !s.Given(flag) {
					return nil
				}
				errs = append(errs, cell.CheckID("--"+flag, operation))
				return &pb.JobSpec{Operation: operation, Payload: body}
			}
			req := &pb.CloseBatchRequest{
				BatchId: s.Arg, Then: follower("then", then),
				OnSuccess: follower("on-success", onSuccess), OnFailure: follower("on-failure", onFailure),
			}
			if err := errors.Join(errs...); err != nil {
				return err
			}
			if body != nil && cmp.Or(then, onSuccess, onFailure) == "" {
				return failure.Usagef("add --then, --on-success or --on-failure",
					"--payload requires a follow-up job")
			}

			resp, err := cli.CallWithRetry(ctx, s, s.Timeout, false, "close the batch "+s.Arg,
				s.Batches.CloseBatch, req)
			if err != nil {
				return err
			}
			defer s.Hintf("%s", s.Suggest("batch wait", s.Arg))

			return batchView(a).Print(s.Out, resp.GetBatch())
		},
	})
	flags := cmd.Flags()
	flags.StringVar(&then, "then", "",
		"`operation` to run when all jobs have finished, with any outcome")
	flags.StringVar(&onSuccess, "on-success", "", "`operation` to run when all jobs have succeeded")
	flags.StringVar(&onFailure, "on-failure", "",
		"`operation` to run as soon as one job finishes unsuccessfully")
	flags.StringVar(&payload, "payload", "",
		"payload of the follow-up jobs, as `JSON` or @FILE (default {\"batch\": ID})")
	return cmd
}

func batchGetCommand(a *cli.App) *cobra.Command {
	return a.TenantCommand(cli.Spec{
		Use: "get BATCH", Short: "Show a batch's progress",
		Long:    "Show a batch's job counts and an estimate of the remaining time.",
		Example: "  fairlead batch get import-7",
		Args:    batchArgument,
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Do(ctx, s, s.Batches.GetBatch, &pb.GetBatchRequest{BatchId: s.Arg})
			if err != nil {
				return err
			}
			return batchView(a).Print(s.Out, resp.GetBatch())
		},
	})
}

func batchListCommand(a *cli.App) *cobra.Command {
	return a.TenantCommand(cli.Spec{
		Use: "list", Short: "List job batches",
		Long: `List the tenant's batches by class and id. Finished batches are listed until
their retention ends.`,
		Example: "  fairlead batch list",
		Limit:   true,
		Run: func(ctx context.Context, s *cli.Session) error {
			return cli.WritePages(s, batchView(a), batchPages(ctx, s))
		},
	})
}

// batchPages returns a pager that lists the interactive class and then the batch class, which may
// be in another cell.
func batchPages(
	ctx context.Context, s *cli.Session,
) func(int32, string) ([]*pb.Batch, string, error) {
	req := &pb.ListBatchesRequest{Class: pb.Class_CLASS_INTERACTIVE}
	return func(size int32, _ string) ([]*pb.Batch, string, error) {
		req.PageSize = size
		resp, err := cli.Call(ctx, s, "list batches", s.Batches.ListBatches, req)
		req.PageToken = resp.GetNextPageToken()
		if req.GetPageToken() == "" && req.GetClass() == pb.Class_CLASS_INTERACTIVE {
			req.Class = pb.Class_CLASS_BATCH
			return resp.GetBatches(), "more", err
		}
		return resp.GetBatches(), req.GetPageToken(), err
	}
}

func batchView(a *cli.App) output.View[*pb.Batch] {
	return output.NewView((*pb.Batch).GetId, func(b *pb.Batch, f *output.Fields) {
		c := b.GetCounts()
		f.Add("Batch", b.GetId())
		f.Add("Class", cli.ClassText(b.GetClass()))
		f.Add("State", batchStateText(b))
		f.Column("JOBS", c.GetTotal())
		f.Column("WAITING", c.GetWaiting())
		f.Column("RUNNING", c.GetRunning())
		f.Column("SUCCEEDED", c.GetSucceeded())
		f.Column("UNSUCCESSFUL", unsuccessful(c))
		f.Column("AGE", a.Age(b.GetCreateTime()))
		f.Line("Progress", batchBar(c))
		f.Line("Jobs", batchCountsText(c))
		f.Line("Forecast", batchForecast(b))
		f.Line("Created", a.TimeWithAge(b.GetCreateTime()))
		f.Line("Closed", a.TimeWithAge(b.GetCloseTime()))
		f.Line("Cancelled", a.TimeWithAge(b.GetCancelTime()))
		f.Line("Finished", a.TimeWithAge(b.GetFinishTime()))
		f.Line("Then", b.GetThenJobId())
		f.Line("On success", b.GetOnSuccessJobId())
		f.Line("On failure", b.GetOnFailureJobId())
		f.Line("Callback", b.GetCallbackUrl())
	})
}

func batchStateText(b *pb.Batch) string {
	if b.GetCancelTime() != nil && b.GetFinishTime() == nil {
		return "cancelling"
	}
	return output.Enum(b.GetState(), "BATCH_STATE_")
}

func unsuccessful(c *pb.BatchCounts) int64 {
	return c.GetFailed() + c.GetCancelled() + c.GetExpired() + c.GetQuarantined()
}

// batchForecast formats the estimated time until the batch finishes, or returns "" if it is
// unknown.
func batchForecast(b *pb.Batch) string {
	if b.GetTimeLeft() == nil {
		return ""
	}
	left := max(time.Second, b.GetTimeLeft().AsDuration().Round(time.Second))
	return "about " + output.Duration(left) + " left"
}
