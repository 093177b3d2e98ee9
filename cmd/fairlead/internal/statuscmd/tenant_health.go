package statuscmd

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func tenantHealthCommand(a *cli.App) *cobra.Command {
	return a.Command(cli.Spec{
		Use: "health [TENANT]", Short: "Show a tenant's current problems",
		Long: `Show one tenant's health summary, worst problem first: late or failing jobs, jobs
without a worker, stalled schedules, failing webhooks, rejections and job batches that were left
open. Each problem comes with the command to run next. TENANT defaults to the API key's own tenant.
For the whole cluster, use fairlead status.

Requires an API key with the read, operate or admin scope.`,
		Example:  "  fairlead tenant health acme\n  fairlead tenant health acme -o json",
		Complete: a.CompleteOne(cli.TenantNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			ask := func(ctx context.Context, s *cli.Session) (*pb.GetTenantHealthResponse, error) {
				return cli.Call(ctx, s, "get the tenant's health", s.Measures.GetTenantHealth,
					&pb.GetTenantHealthRequest{})
			}
			show := func(p *output.Printer, m *pb.GetTenantHealthResponse) error {
				_, err := io.WriteString(p.Out, incidentStyle(a).TenantHealth(m))
				return err
			}
			return cli.QueryTenant(a, cmd, args, ask, show)
		},
	})
}
