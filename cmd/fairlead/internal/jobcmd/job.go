package jobcmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func jobCommand(a *cli.App) *cobra.Command {
	cmd := cli.Group("job", "Submit, inspect and manage jobs",
		`A job is a durable unit of work that belongs to one tenant. These commands act for the
API key's own tenant, or for the tenant in --tenant.

A platform or organization key can submit and read jobs for any of its tenants. An operator's key
can read, explain, cancel and retry jobs, and that access is audited. An operator needs no --tenant
for a job id, and can search and change the jobs of all tenants with --all-tenants.

You can shorten a job id to its first or last digits, such as job_0190a1b2, 0190a1b2 or 9f3c2a, as
long as only one job matches.`,
		"  fairlead job submit invoice.export --payload '{\"invoice\": 42}'\n"+
			"  fairlead job list --state ready\n"+
			"  fairlead job list --tenant acme",
		jobSubmitCommand(a), jobGetCommand(a), jobListCommand(a), jobWaitCommand(a),
		jobLogsCommand(a), jobCancelCommand(a), jobRetryCommand(a), jobExplainCommand(a),
		jobRunNowCommand(a), jobCountCommand(a), jobFailuresCommand(a),
		jobDeleteCommand(a), jobPrioritizeCommand(a))
	return a.AddTenantFlag(cmd)
}

func jobGetCommand(a *cli.App) *cobra.Command {
	return a.TenantCommand(cli.Spec{
		Use: "get JOB", Short: "Show a job with its payload, result and attempts",
		Long: `Show one job. With -o json or -o yaml, a JSON payload or result is embedded as a
document, not as a string.`,
		Example: `  fairlead job list
  fairlead job get $(fairlead job list --limit 1 -o name)
  fairlead job get $(fairlead job list --limit 1 -o name) -o json`,
		Run: func(ctx context.Context, s *cli.Session) error {
			id, err := s.ResolveJobID(ctx, s.Arg)
			if err != nil {
				return err
			}
			resp, err := cli.Call(ctx, s, "get the job "+id, s.Jobs.GetJob,
				&pb.GetJobRequest{JobId: id})
			if err != nil {
				return err
			}
			if hasLog(resp.GetJob()) {
				defer s.Hintf("%s", s.Suggest("job logs", id))
			}
			return printJob(s, resp.GetJob())
		},
	})
}

func jobListCommand(a *cli.App) *cobra.Command {
	var chosen filterFlags
	return chosen.command(a, cli.Spec{
		Use: "list", Short: "List jobs, newest first",
		Long: `List one tenant's jobs, newest first, without payloads or results.

With --all-tenants, an operator searches every cell. If a cell does not answer, the command prints
the other cells' jobs, names that cell and exits with code 3.`,
		Example: "  fairlead job list --limit 20\n" +
			"  fairlead job list --state failed,quarantined --operation invoice.export -o wide\n" +
			"  fairlead job list --error 'connection refused' --ended-after 2h\n" +
			"  fairlead job list --all-tenants --idempotency-key order-4711",
		Limit: true,
		Run: func(ctx context.Context, s *cli.Session) error {
			f := chosen.filter(s.Now())
			if chosen.allTenants {
				return searchJobs(ctx, s, f)
			}
			req := &pb.ListJobsRequest{
				States: f.GetStates(), Operation: f.GetOperation(), Class: f.GetClass(),
				Labels: f.GetLabels(), OlderThan: f.GetOlderThan(), NewerThan: f.GetNewerThan(),
				ErrorContains: f.GetErrorContains(), ErrorGroup: f.GetErrorGroup(),
				SubmittedAfter: f.GetSubmittedAfter(), SubmittedBefore: f.GetSubmittedBefore(),
				EndedAfter: f.GetEndedAfter(), EndedBefore: f.GetEndedBefore(),
				IdPart: f.GetIdPart(), IdempotencyKey: f.GetIdempotencyKey(),
			}
			return cli.List(ctx, s, "list jobs", s.Jobs.ListJobs, req,
				(*pb.ListJobsResponse).GetJobs, jobView(a))
		},
	})
}

func stateOf(name string) pb.JobState {
	if name == stateRunning {
		return pb.JobState_JOB_STATE_LEASED
	}
	return pb.JobState(pb.JobState_value["JOB_STATE_"+strings.ToUpper(name)])
}

func jobCancelCommand(a *cli.App) *cobra.Command {
	var many bulkFlags
	return many.command(a, pb.BulkAction_BULK_ACTION_CANCEL, cli.Spec{
		Use: "cancel JOB... | --all", Short: "Cancel unfinished jobs",
		Long: `Cancel jobs. If a job is running, its worker is told to stop. A job that has
already finished is reported and left unchanged, which is not an error.

With --all, the command counts the jobs that match the filters, asks for confirmation, and cancels
them on the server while showing progress. Jobs submitted in the meantime are not affected. Ctrl-C
stops the operation. With --detach, it continues in the background. An operator can use
--all-tenants in place of --all.`,
		Example: `  fairlead job cancel 0190a1b2
  fairlead job cancel --all --state ready --operation invoice.export --label batch=7 --dry-run
  fairlead job cancel --all --state ready,delayed --older-than 2h --yes`,
		Run: cancelNamedJobs,
	})
}

func cancelNamedJobs(ctx context.Context, s *cli.Session) error {
	name := func(r *pb.CancelJobResponse) string { return r.GetJob().GetId() }
	view := output.NewView(name, func(r *pb.CancelJobResponse, f *output.Fields) {
		f.Column("JOB", r.GetJob().GetId())
		f.Column("STATE", stateText(r.GetJob().GetState()))
		f.Column("CANCELLED", yesNo(r.GetCancelled()))
	})
	results := cancelJobs(ctx, s, s.Args)
	return cli.ForEach(s, view, func(arg string) (*pb.CancelJobResponse, error) {
		c := results[arg]
		if c.err == nil && !c.response.GetCancelled() {
			s.Notef("Job %s had already finished: %s.", c.id,
				stateText(c.response.GetJob().GetState()))
		}
		return c.response, c.err
	})
}

func jobRetryCommand(a *cli.App) *cobra.Command {
	var many bulkFlags
	cmd := many.command(a, pb.BulkAction_BULK_ACTION_RETRY, cli.Spec{
		Use: "retry JOB... | --all", Short: "Retry failed, expired, quarantined or cancelled jobs",
		Long: `Retry jobs that finished unsuccessfully, with a fresh set of attempts.

A retried job keeps its delay, deadline, dependencies and concurrency keys, and does not overlap
other jobs of a schedule that forbids it. A job that was cancelled while running waits for that
attempt to stop. --now and --drop-deadline override these conditions, except for the job's own
concurrency keys. A job whose deadline has passed is retried only with --drop-deadline.

With --all, the server retries every job that matches the filters. By default it selects failed,
expired and quarantined jobs. Cancelled jobs require --state cancelled. With --all-tenants, an
operator retries the matching jobs of every tenant, and the tenants take turns.`,
		Example: `  fairlead job retry 0190a1b2
  fairlead job retry 0190a1b2 --now --drop-deadline
  fairlead job retry --all --operation invoice.export --newer-than 6h --dry-run
  fairlead job retry --all --state failed --label batch=7 --yes
  fairlead job retry --all-tenants --operation invoice.export --ended-after 2h --dry-run`,
		Run: many.retryNamedJobs,
	})
	cmd.Flags().BoolVar(&many.now, "now", false,
		"do not wait for the job's delay, its dependencies or other jobs of its schedule")
	cmd.Flags().BoolVar(&many.dropDeadline, "drop-deadline", false, "remove the job's deadline")
	return cmd
}

func (f *bulkFlags) retryNamedJobs(ctx context.Context, s *cli.Session) error {
	err := cli.ForEach(s, jobView(s.App), func(arg string) (*pb.Job, error) {
		id, err := s.ResolveJobID(ctx, arg)
		if err != nil {
			return nil, err
		}
		resp, err := cli.Call(ctx, s, "retry the job "+id, s.Jobs.RetryJob,
			&pb.RetryJobRequest{JobId: id, Now: f.now, DropDeadline: f.dropDeadline})
		if resp.GetJob().GetState() == pb.JobState_JOB_STATE_CANCELLED {
			s.Notef("Warning: %s was cancelled again because of its dependencies. Retry "+
				"those first, or add --now.", id)
		}
		return resp.GetJob(), err
	})
	if err == nil {
		s.Hintf("%s", s.Suggest("job wait", s.Args))
	}
	return err
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
