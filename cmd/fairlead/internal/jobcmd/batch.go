package jobcmd

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func batchCommand(a *cli.App) *cobra.Command {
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

// suggestBatch returns a batch command for the user to paste.
func suggestBatch(a *cli.App, verb, id string) string {
	return a.Suggest("batch "+verb, id)
}

func batchCreateCommand(a *cli.App) *cobra.Command {
	class, retention := cli.NewEnum("", config.ClassNames()), cli.NewDuration(0)
	var callback callbackFlags
	cmd := &cobra.Command{
		Use: "create BATCH", Short: "Create a job batch",
		Long: `Create an open batch with an id of your choice. Repeating the command changes
nothing. With --callback, that holds only if you also pass --callback-secret-file.

The id of a finished batch is rejected until that batch's retention ends. Give each run of a
recurring batch its own id, such as nightly-2027-01-31.`,
		Example: "  fairlead batch create import-7\n" +
			"  fairlead batch create nightly-2027-01-31 --class batch --callback https://example.com/hooks/jobs",
		Args: batchArgument,
		RunE: a.WithSession(cli.RoleTenant, func(cmd *cobra.Command, args []string, s *cli.Session) (err error) {
			req := &fairleadv1.CreateBatchRequest{BatchId: args[0], Class: cli.ClassOf(class.Value)}
			if cmd.Flags().Changed("retention") {
				req.Retention = durationpb.New(retention.Value)
			}
			if req.Callback, err = readCallback(a, cmd, &callback, false); err != nil {
				return err
			}
			resp, err := cli.CallWithRetry(cmd.Context(), a, s, s.Timeout, false, "create the batch "+args[0],
				s.Batches.CreateBatch, req)
			if err != nil {
				return err
			}
			b := resp.GetBatch()
			if err := printBatch(a, s.Out, b); err != nil {
				return err
			}
			if resp.GetDuplicate() {
				a.Notef("This batch already exists.")
			}
			if b.GetState() == fairleadv1.BatchState_BATCH_STATE_OPEN {
				a.Hintf("%s, then: %s", a.Suggest("job submit", "OPERATION", display.Flag("batch", args[0]),
					display.Flag("class", cli.ClassText(b.GetClass()))), suggestBatch(a, "close", args[0]))
			}
			return nil
		}),
	}
	cmd.Flags().Var(class, "class", "class of all jobs in the batch: interactive (default) or batch")
	cmd.Flags().Var(retention, "retention",
		"how long to keep the batch after its last job finishes, from 1m to 30d (default 24h)")
	callback.add(cmd, "the batch is done")
	return cmd
}

func batchCloseCommand(a *cli.App) *cobra.Command {
	var then, onSuccess, onFailure, payload string
	cmd := &cobra.Command{
		Use: "close BATCH", Short: "Close a batch and set its follow-up jobs",
		Long: `Close a batch to further jobs and submit its follow-up jobs, which wait for the
batch. If a quota or another limit rejects one of them, none is submitted and the batch stays
open. A follow-up job whose condition is not met is cancelled. Repeating the command creates no
duplicate jobs.`,
		Example: "  fairlead batch close import-7\n" +
			"  fairlead batch close import-7 --on-success import.publish --on-failure import.alert",
		Args: batchArgument,
		RunE: a.WithSession(cli.RoleTenant, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			var body *fairleadv1.Payload
			var errs []error
			if cmd.Flags().Changed("payload") {
				body = &fairleadv1.Payload{Body: &fairleadv1.Payload_Json{Json: payload}}
				errs = append(errs, checkPayload(body, flagFields))
			}
			follower := func(flag, operation string) *fairleadv1.JobSpec {
				if !cmd.Flags().Changed(flag) {
					return nil
				}
				errs = append(errs, cell.CheckID("--"+flag, operation))
				return &fairleadv1.JobSpec{Operation: operation, Payload: body}
			}
			req := &fairleadv1.CloseBatchRequest{
				BatchId: args[0], Then: follower("then", then),
				OnSuccess: follower("on-success", onSuccess), OnFailure: follower("on-failure", onFailure),
			}
			if err := errors.Join(errs...); err != nil {
				return err
			}
			if body != nil && cmp.Or(then, onSuccess, onFailure) == "" {
				return failure.Usagef("add --then, --on-success or --on-failure",
					"--payload requires a follow-up job")
			}
			resp, err := cli.CallWithRetry(cmd.Context(), a, s, s.Timeout, false, "close the batch "+args[0],
				s.Batches.CloseBatch, req)
			if err != nil {
				return err
			}
			defer a.Hintf("%s", suggestBatch(a, "wait", args[0]))
			return printBatch(a, s.Out, resp.GetBatch())
		}),
	}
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
	return &cobra.Command{
		Use: "get BATCH", Short: "Show a batch's progress",
		Long:    "Show a batch's job counts and an estimate of the remaining time.",
		Example: "  fairlead batch get import-7",
		Args:    batchArgument,
		RunE: a.WithSession(cli.RoleTenant, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "get the batch "+args[0], s.Batches.GetBatch,
				&fairleadv1.GetBatchRequest{BatchId: args[0]})
			if err != nil {
				return err
			}
			return printBatch(a, s.Out, resp.GetBatch())
		}),
	}
}

func batchListCommand(a *cli.App) *cobra.Command {
	var limit int
	cmd := &cobra.Command{
		Use: "list", Short: "List job batches",
		Long: `List the tenant's batches by class and id. Finished batches are listed until
their retention ends.`,
		Example: "  fairlead batch list", Args: cli.Arguments(false),
		RunE: a.WithSession(cli.RoleTenant, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			return cli.WritePages(s.Out, batchView(a), limit, batchPages(cmd.Context(), s))
		}),
	}
	cli.LimitFlag(cmd, &limit)
	return cmd
}

// batchPages returns a pager that lists the interactive class and then the batch class, which may
// be in another cell.
func batchPages(
	ctx context.Context, s *cli.Session,
) func(int32, string) ([]*fairleadv1.Batch, string, error) {
	req := &fairleadv1.ListBatchesRequest{Class: fairleadv1.Class_CLASS_INTERACTIVE}
	return func(size int32, _ string) ([]*fairleadv1.Batch, string, error) {
		req.PageSize = size
		resp, err := cli.Call(ctx, s, "list batches", s.Batches.ListBatches, req)
		req.PageToken = resp.GetNextPageToken()
		if req.GetPageToken() == "" && req.GetClass() == fairleadv1.Class_CLASS_INTERACTIVE {
			req.Class = fairleadv1.Class_CLASS_BATCH
			return resp.GetBatches(), "more", err
		}
		return resp.GetBatches(), req.GetPageToken(), err
	}
}

func batchView(a *cli.App) output.View[*fairleadv1.Batch] {
	return output.View[*fairleadv1.Batch]{
		Columns: output.Columns("BATCH", "CLASS", "STATE", "JOBS", "WAITING", "RUNNING", "SUCCEEDED",
			"UNSUCCESSFUL", "AGE"),
		Row: func(b *fairleadv1.Batch) []string {
			c := b.GetCounts()
			return []string{
				output.Safe(b.GetId()), cli.ClassText(b.GetClass()), batchStateText(b), cli.Decimal(c.GetTotal()),
				cli.Decimal(c.GetWaiting()), cli.Decimal(c.GetRunning()), cli.Decimal(c.GetSucceeded()),
				cli.Decimal(unsuccessful(c)), output.Age(a.Now(), b.GetCreateTime()),
			}
		},
		Name: (*fairleadv1.Batch).GetId,
	}
}

func batchStateText(b *fairleadv1.Batch) string {
	if b.GetCancelTime() != nil && b.GetFinishTime() == nil {
		return "cancelling"
	}
	return output.Enum(b.GetState(), "BATCH_STATE_")
}

func unsuccessful(c *fairleadv1.BatchCounts) int64 {
	return c.GetFailed() + c.GetCancelled() + c.GetExpired() + c.GetQuarantined()
}

func printBatch(a *cli.App, p *output.Printer, b *fairleadv1.Batch) error {
	if !p.Human() {
		return p.Object(b.GetId(), b)
	}
	return p.Describe(presentPairs(
		output.Pair{Key: "Batch", Value: b.GetId()},
		output.Pair{Key: "Class", Value: cli.ClassText(b.GetClass())},
		output.Pair{Key: "State", Value: batchStateText(b)},
		output.Pair{Key: "Progress", Value: batchBar(b.GetCounts())},
		output.Pair{Key: "Jobs", Value: batchCountsText(b.GetCounts())},
		output.Pair{Key: "Forecast", Value: batchForecast(b)},
		output.Pair{Key: "Created", Value: a.TimeWithAge(b.GetCreateTime())},
		output.Pair{Key: "Closed", Value: a.TimeWithAge(b.GetCloseTime())},
		output.Pair{Key: "Cancelled", Value: a.TimeWithAge(b.GetCancelTime())},
		output.Pair{Key: "Finished", Value: a.TimeWithAge(b.GetFinishTime())},
		output.Pair{Key: "Then", Value: b.GetThenJobId()},
		output.Pair{Key: "On success", Value: b.GetOnSuccessJobId()},
		output.Pair{Key: "On failure", Value: b.GetOnFailureJobId()},
		output.Pair{Key: "Callback", Value: b.GetCallbackUrl()},
	))
}

// batchForecast formats the estimated time until the batch finishes, or returns "" if it is
// unknown.
func batchForecast(b *fairleadv1.Batch) string {
	if b.GetTimeLeft() == nil {
		return ""
	}
	left := max(time.Second, b.GetTimeLeft().AsDuration().Round(time.Second))
	return "about " + output.Duration(left) + " left"
}
