package jobcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func jobRunNowCommand(a *cli.App) *cobra.Command {
	var many bulkFlags
	return many.command(a, pb.BulkAction_BULK_ACTION_RUN_NOW, cli.Spec{
		Use: "run-now JOB... | --all", Short: "End the delay or retry backoff of jobs",
		Long: `Make delayed jobs ready now, instead of at their start time or after the backoff that
follows a failed attempt. A job keeps its remaining attempts. It still waits for its dependencies,
for earlier jobs of its sequence, for any pause and for its turn.

A job that is already ready or running is left unchanged. For a finished job, use "fairlead job
retry". With --all or --all-tenants, the server releases every delayed job that matches the
filters, including jobs that were scheduled for later on purpose.`,
		Example: `  fairlead job run-now 0190a1b2
  fairlead job run-now --all --operation invoice.export --error 'connection refused' --dry-run`,
		Run: runNamedJobs,
	})
}

func runNamedJobs(ctx context.Context, s *cli.Session) error {
	return cli.ForEach(s, jobView(s.App), func(arg string) (*pb.Job, error) {
		id, err := s.ResolveJobID(ctx, arg)
		if err != nil {
			return nil, err
		}
		resp, err := cli.Call(ctx, s, "run the job "+id, s.Jobs.RunJobNow,
			&pb.RunJobNowRequest{JobId: id})
		switch state := resp.GetJob().GetState(); {
		case err != nil:
		case state == pb.JobState_JOB_STATE_DELAYED:
			s.Notef("Job %s has no delay left, but is not ready yet. To see why, run: %s", id,
				s.Suggest("job explain", id))
		case !resp.GetChanged():
			s.Notef("Job %s was not delayed: it is %s.", id, stateText(state))
		}
		return resp.GetJob(), err
	})
}
