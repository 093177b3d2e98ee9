package tenantcmd

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/measureview"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// SLOCommand returns fairlead slo.
func SLOCommand(a *cli.App) *cobra.Command {
	return cli.Group("slo", "Check which tenants meet their SLOs",
		`A service level objective (SLO) says how soon a tenant's jobs in a class should start,
such as 95% within 1 minute, evaluated each hour. An SLO is only measured. To meet it, provide
enough workers and set reservations.`,
		"  fairlead tenant update acme --slo batch=95%,1m\n  fairlead slo list",
		objectiveListCommand(a))
}

func objectiveListCommand(a *cli.App) *cobra.Command {
	var class string
	req := &pb.ListObjectivesRequest{}
	cmd := a.AdminCommand(cli.Spec{
		Use: "list", Short: "List tenants by SLO compliance, worst first",
		Long: `List each tenant and class that had jobs in the last day, across all cells, worst
first. NOW is the fraction of jobs that started on time in the last five minutes, and PERIOD is
the same for the current hour. Jobs that are still waiting past the target count as late.
PROBLEM is the tenant's worst other problem, such as failing jobs; see fairlead problem list.

Set an SLO with "fairlead tenant update --slo". If a cell does not respond, the command
lists the other cells and then fails.

Requires an API key with the operate or admin scope.`,
		Example: "  fairlead slo list\n  fairlead slo list --broken --class batch -o wide",
		Limit:   true,
		Cell:    "only this `cell`",
		Check: func(cmd *cobra.Command, _ []string) error {
			if err := cli.NotEmpty(cmd, "cell", "class"); err != nil {
				return err
			}
			if class != "" {
				c, err := cell.ParseClass("--class", class)
				if err != nil {
					return err
				}
				req.Class = pb.Class(c)
			}
			return cli.NotNegative("--limit", int64(a.Limit), "use a number, or 0 for all")
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			cells, err := cli.ActiveCells(ctx, s, a.Cell)
			if err != nil {
				return err
			}
			return listObjectives(ctx, s, cells, req)
		},
	})
	cmd.Flags().BoolVar(&req.Broken, "broken", false, "only SLOs that are currently breached")
	cmd.Flags().StringVar(&class, "class", "", "only this `class`: interactive or batch")
	cli.CompleteFlag(cmd, "class", cli.CompleteWords(config.ClassNames()...))
	return cmd
}

// listObjectives queries the cells concurrently and merges their responses.
func listObjectives(
	ctx context.Context, s *cli.Session, cells []string, req *pb.ListObjectivesRequest,
) error {
	responses := make([]*pb.ListObjectivesResponse, len(cells))
	errs := make([]error, len(cells))
	var calls sync.WaitGroup
	for i, name := range cells {
		calls.Go(func() { responses[i], errs[i] = objectivesOf(ctx, s, name, proto.CloneOf(req)) })
	}

	calls.Wait()
	var all []*pb.ObjectiveStatus
	for i, resp := range responses {
		all = append(all, resp.GetObjectives()...)
		if gap := measureview.Gap(resp.GetCoverage()); gap != "" {
			s.Notef("Cell %s: %s", cells[i], gap)
		}
	}

	if len(all) > 0 && s.Out.Human() {
		s.Notef("A tenant's figures restart when it is migrated or after a failover.")
	}

	failed := cmp.Or(errs...)
	if failed != nil && len(all) == 0 {
		return failed
	}

	slices.SortStableFunc(all, measureview.WorstFirst)
	page := func(int32, string) ([]*pb.ObjectiveStatus, string, error) { return all, "", nil }
	return cmp.Or(cli.WritePages(s, measureview.Objectives(), page), failed)
}

// objectivesOf merges one cell's pages until they hold --limit lanes.
func objectivesOf(
	ctx context.Context, s *cli.Session, name string, req *pb.ListObjectivesRequest,
) (*pb.ListObjectivesResponse, error) {
	all := &pb.ListObjectivesResponse{}
	req.PageSize = int32(min(cmp.Or(s.Limit, cli.PageSizeMax), cli.PageSizeMax))
	ctx, doing := cli.ForCell(ctx, name), "list the SLOs of cell "+name
	for page, err := range cli.CallPages(ctx, s, doing, s.Measures.ListObjectives, req) {
		if err != nil {
			return nil, err
		}
		all.Objectives = append(all.Objectives, page.GetObjectives()...)
		all.Coverage = page.GetCoverage()
		if s.Limit > 0 && len(all.Objectives) >= s.Limit {
			break
		}
	}
	return all, nil
}
