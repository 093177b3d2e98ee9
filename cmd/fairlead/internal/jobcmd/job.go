package jobcmd

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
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
	return &cobra.Command{
		Use: "get JOB", Short: "Show a job with its payload, result and attempts",
		Long: `Show one job. With -o json or -o yaml, a JSON payload or result is embedded as a
document, not as a string.`,
		Example: `  fairlead job list
  fairlead job get $(fairlead job list --limit 1 -o name)
  fairlead job get $(fairlead job list --limit 1 -o name) -o json`,
		Args: cli.Arguments(false, "JOB"),
		RunE: a.WithSession(cli.RoleTenant, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			id, err := s.ResolveJobID(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			resp, err := cli.Call(cmd.Context(), s, "get the job "+id, s.Jobs.GetJob,
				&fairleadv1.GetJobRequest{JobId: id})
			if err != nil {
				return err
			}
			if hasLog(resp.GetJob()) {
				defer a.Hintf("%s", a.Suggest("job logs", id))
			}
			return printJob(a, s.Out, resp.GetJob())
		}),
	}
}

func jobListCommand(a *cli.App) *cobra.Command {
	var limit int
	var chosen filterFlags
	cmd := &cobra.Command{
		Use: "list", Short: "List jobs, newest first",
		Long: `List one tenant's jobs, newest first, without payloads or results.

With --all-tenants, an operator searches every cell. If a cell does not answer, the command prints
the other cells' jobs, names that cell and exits with code 3.`,
		Example: "  fairlead job list --limit 20\n" +
			"  fairlead job list --state failed,quarantined --operation invoice.export -o wide\n" +
			"  fairlead job list --error 'connection refused' --ended-after 2h\n" +
			"  fairlead job list --all-tenants --idempotency-key order-4711",
		Args:    cli.Arguments(false),
		PreRunE: func(cmd *cobra.Command, _ []string) error { return chosen.check(cmd) },
		RunE: chosen.run(a, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			f := chosen.filter(a.Now())
			if chosen.allTenants {
				return searchJobs(cmd.Context(), a, s, f, limit)
			}
			filter := &fairleadv1.ListJobsRequest{
				States: f.GetStates(), Operation: f.GetOperation(), Class: f.GetClass(),
				Labels: f.GetLabels(), OlderThan: f.GetOlderThan(), NewerThan: f.GetNewerThan(),
				ErrorContains: f.GetErrorContains(), ErrorGroup: f.GetErrorGroup(),
				SubmittedAfter: f.GetSubmittedAfter(), SubmittedBefore: f.GetSubmittedBefore(),
				EndedAfter: f.GetEndedAfter(), EndedBefore: f.GetEndedBefore(),
				IdPart: f.GetIdPart(), IdempotencyKey: f.GetIdempotencyKey(),
			}
			return cli.WritePages(s.Out, jobView(a), limit,
				func(size int32, token string) ([]*fairleadv1.Job, string, error) {
					filter.PageSize, filter.PageToken = size, token
					resp, err := cli.Call(cmd.Context(), s, "list jobs", s.Jobs.ListJobs, filter)
					return resp.GetJobs(), resp.GetNextPageToken(), err
				})
		}),
	}
	chosen.add(cmd, stateNames())
	cli.LimitFlag(cmd, &limit)
	return cmd
}

func stateOf(name string) fairleadv1.JobState {
	if name == stateRunning {
		return fairleadv1.JobState_JOB_STATE_LEASED
	}
	return fairleadv1.JobState(fairleadv1.JobState_value["JOB_STATE_"+strings.ToUpper(name)])
}

func jobCancelCommand(a *cli.App) *cobra.Command {
	var many bulkFlags
	cmd := &cobra.Command{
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
		RunE: func(cmd *cobra.Command, args []string) error {
			if many.all {
				return changeAll(a, cmd, &many, fairleadv1.BulkAction_BULK_ACTION_CANCEL)
			}
			s, err := a.Connect(cmd, cli.RoleTenant)
			if err != nil {
				return err
			}
			view := output.View[*fairleadv1.CancelJobResponse]{
				Columns: output.Columns("JOB", "STATE", "CANCELLED"),
				Row: func(r *fairleadv1.CancelJobResponse) []string {
					return []string{
						output.Safe(r.GetJob().GetId()), stateText(r.GetJob().GetState()), yesNo(r.GetCancelled()),
					}
				},
				Name: func(r *fairleadv1.CancelJobResponse) string { return r.GetJob().GetId() },
			}
			results := cancelJobs(cmd.Context(), s, args)
			return cli.ForEach(a, s.Out, view, args, func(arg string) (*fairleadv1.CancelJobResponse, error) {
				c := results[arg]
				if c.err == nil && !c.response.GetCancelled() {
					a.Notef("Job %s had already finished: %s.", c.id,
						stateText(c.response.GetJob().GetState()))
				}
				return c.response, c.err
			})
		},
	}
	many.add(cmd, liveStates())
	return cmd
}

func jobRetryCommand(a *cli.App) *cobra.Command {
	var many bulkFlags
	cmd := &cobra.Command{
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
		RunE: func(cmd *cobra.Command, args []string) error {
			if many.all {
				return changeAll(a, cmd, &many, fairleadv1.BulkAction_BULK_ACTION_RETRY)
			}
			s, err := a.Connect(cmd, cli.RoleTenant)
			if err != nil {
				return err
			}
			err = cli.ForEach(a, s.Out, jobView(a), args, func(arg string) (*fairleadv1.Job, error) {
				id, err := s.ResolveJobID(cmd.Context(), arg)
				if err != nil {
					return nil, err
				}
				resp, err := cli.Call(cmd.Context(), s, "retry the job "+id, s.Jobs.RetryJob,
					&fairleadv1.RetryJobRequest{
						JobId: id, Now: many.now, DropDeadline: many.dropDeadline,
					})
				if resp.GetJob().GetState() == fairleadv1.JobState_JOB_STATE_CANCELLED {
					a.Notef("Warning: %s was cancelled again because of its dependencies. Retry "+
						"those first, or add --now.", id)
				}
				return resp.GetJob(), err
			})
			if err == nil {
				a.Hintf("%s", a.Suggest("job wait", args))
			}
			return err
		},
	}
	many.add(cmd, retryableStates())
	cmd.Flags().BoolVar(&many.now, "now", false,
		"do not wait for the job's delay, its dependencies or other jobs of its schedule")
	cmd.Flags().BoolVar(&many.dropDeadline, "drop-deadline", false, "remove the job's deadline")
	return cmd
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
