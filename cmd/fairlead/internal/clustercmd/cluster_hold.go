package clustercmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func clusterHoldCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "hold", Short: "Put all tenants on hold",
		Long: `Put all tenants on hold, as before a database migration. Jobs are accepted and running jobs
continue, but no job starts or expires, no webhook is posted and no schedule fires. The hold covers
tenants that are created later, and works on a single server too.

The hold lasts until "fairlead cluster resume", even across restarts, and "fairlead status" reports
it. If a cell has not confirmed it, the command names that cell and exits with code 3.

Requires an API key with the operate or admin scope.`,
		Example: "  fairlead cluster hold",
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Do(ctx, s, s.Tenants.HoldAllTenants, &pb.HoldAllTenantsRequest{})
			if err != nil {
				return err
			}
			if !resp.GetChanged() {
				s.Notef("This hold was already in effect.")
			}
			if err := s.Out.Resultf("hold", resp, "All tenants are on hold."); err != nil {
				return err
			}

			s.Hintf("%s", s.Suggest("cluster resume"))
			return cli.Unconfirmed("hold", resp.GetPendingCells())
		},
	})
}

func clusterResumeCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "resume", Short: "Resume everything that is on hold",
		Long: `Lift the hold of "fairlead cluster hold", and the holds of all restores. Jobs whose deadlines
have passed then expire, waiting webhooks are posted, schedules follow their catch-up policies, and
backups continue. Pauses of tenants and operations stay in effect.

To resume only one restored tenant, use "fairlead tenant resume".

Requires an API key with the operate or admin scope.`,
		Example: "  fairlead cluster resume",
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Do(ctx, s, s.Tenants.ResumeAllTenants, &pb.ResumeAllTenantsRequest{})
			if err != nil {
				return err
			}

			text := "Everything that was on hold is resumed."
			if !resp.GetChanged() {
				text = "Nothing was on hold."
			}
			if err := s.Out.Resultf("resume", resp, "%s", text); err != nil {
				return err
			}
			return cli.Unconfirmed("end of the hold", resp.GetPendingCells())
		},
	})
}
