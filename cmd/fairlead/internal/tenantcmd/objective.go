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
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/measureview"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

func objectiveCommand(a *cli.App) *cobra.Command {
	return cli.Group("slo", "Check which tenants meet their SLOs",
		`A service level objective (SLO) says how soon a tenant's jobs in a class should start,
such as 95% within 1 minute, evaluated each hour. An SLO is only measured. To meet it, provide
enough workers and set reservations.`,
		"  fairlead tenant update acme --slo batch=95%,1m\n  fairlead slo list",
		objectiveListCommand(a))
}

func objectiveListCommand(a *cli.App) *cobra.Command {
	var cellName, class string
	var limit int
	req := &fairleadv1.ListObjectivesRequest{}
	cmd := &cobra.Command{
		Use: "list", Short: "List tenants by SLO compliance, worst first",
		Long: `List each tenant and class that had jobs in the last day, across all cells, worst
first. NOW is the fraction of jobs that started on time in the last five minutes, and PERIOD is
the same for the current hour. Jobs that are still waiting past the target count as late.
PROBLEM is the tenant's worst other problem, such as failing jobs; see fairlead problem list.

Set an SLO with "fairlead tenant update --slo". If a cell does not respond, the command
lists the other cells and then fails.

Requires an API key with the operate or admin scope.`,
		Example: "  fairlead slo list\n  fairlead slo list --broken --class batch -o wide",
		Args:    cli.Arguments(false),
		PreRunE: func(_ *cobra.Command, _ []string) error {
			if limit < 0 {
				return failure.Usagef("use a number, or 0 for all", "--limit is %d, below 0", limit)
			}
			if class != "" {
				c, err := cell.ParseClass("--class", class)
				if err != nil {
					return err
				}
				req.Class = fairleadv1.Class(c)
			}
			return nil
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			cells, err := cli.ActiveCells(cmd.Context(), s, cellName)
			if err != nil {
				return err
			}
			return listObjectives(cmd.Context(), a, s, cells, req, limit)
		}),
	}
	cmd.Flags().BoolVar(&req.Broken, "broken", false, "only SLOs that are currently breached")
	cmd.Flags().StringVar(&class, "class", "", "only this `class`: interactive or batch")
	cli.CompleteFlag(cmd, "class", cli.CompleteWords(config.ClassNames()...))
	cli.CellFlag(cmd, &cellName, "only this `cell`")
	cli.LimitFlag(cmd, &limit)
	return cmd
}

// listObjectives queries the cells concurrently and merges their responses.
func listObjectives(
	ctx context.Context, a *cli.App, s *cli.Session, cells []string,
	req *fairleadv1.ListObjectivesRequest, limit int,
) error {
	responses := make([]*fairleadv1.ListObjectivesResponse, len(cells))
	errs := make([]error, len(cells))
	var calls sync.WaitGroup
	for i, name := range cells {
		calls.Go(func() { responses[i], errs[i] = objectivesOf(ctx, s, name, proto.CloneOf(req), limit) })
	}
	calls.Wait()
	var all []*fairleadv1.ObjectiveStatus
	for i, resp := range responses {
		all = append(all, resp.GetObjectives()...)
		if gap := measureview.Gap(resp.GetCoverage()); gap != "" {
			a.Notef("Cell %s: %s", cells[i], gap)
		}
	}
	failed := cmp.Or(errs...)
	if failed != nil && len(all) == 0 {
		return failed
	}
	slices.SortStableFunc(all, measureview.WorstFirst)
	page := func(int32, string) ([]*fairleadv1.ObjectiveStatus, string, error) { return all, "", nil }
	return cmp.Or(cli.WritePages(s.Out, measureview.Objectives(), limit, page), failed)
}

// objectivesOf merges one cell's pages until they hold limit lanes. A limit of 0 means all.
func objectivesOf(
	ctx context.Context, s *cli.Session, name string, req *fairleadv1.ListObjectivesRequest, limit int,
) (*fairleadv1.ListObjectivesResponse, error) {
	var all []*fairleadv1.ObjectiveStatus
	req.PageSize = int32(min(cmp.Or(limit, cli.PageSizeMax), cli.PageSizeMax))
	for {
		page, err := cli.Call(cli.WithHeader(ctx, wire.HeaderCell, name), s, "list the SLOs of cell "+name,
			s.Measures.ListObjectives, req)
		if err != nil {
			return nil, err
		}
		all, req.PageToken = append(all, page.GetObjectives()...), page.GetNextPageToken()
		if req.GetPageToken() == "" || limit > 0 && len(all) >= limit {
			page.Objectives = all
			return page, nil
		}
	}
}
