package clustercmd

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func placementCommand(a *cli.App) *cobra.Command {
	return cli.Group("placement", "Inspect and rebalance the placement of tenants in cells",
		`Placement assigns each tenant to a cell, based on its measured usage, its reservations
and its placement rules. These commands show past decisions and plan new ones, and "apply" carries
out a plan.

These commands require an API key with the operate scope.`,
		"  fairlead placement show\n"+
			"  fairlead placement plan\n"+
			"  fairlead placement check\n"+
			"  fairlead placement explain acme",
		placementShowCommand(a), placementPlanCommand(a), placementApplyCommand(a),
		placementCheckCommand(a), placementExplainCommand(a))
}

func placementShowCommand(a *cli.App) *cobra.Command {
	var cellName, tenant string
	var limit int
	cmd := &cobra.Command{
		Use: "show", Short: "Show each cell's load and each tenant's cell",
		Long: `List every cell with its load, the cell of each tenant's lanes, and any tenants
that could not be placed.`,
		Example: "  fairlead placement show\n" +
			"  fairlead placement show --cell cell-a -o wide\n" +
			"  fairlead placement show --tenant acme -o json",
		Args: cli.Arguments(false),
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			errs := []error{cli.CheckCell(cmd, cellName)}
			if cmd.Flags().Changed("tenant") {
				errs = append(errs, cli.CheckTenant("--tenant", tenant))
			}
			if limit < 0 {
				errs = append(errs,
					cell.Invalidf("--limit", "use a number of lanes, or 0 for all",
						"is %d, below 0", limit))
			}
			return errors.Join(errs...)
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			all := &fairleadv1.ShowPlacementResponse{}
			for token := ""; ; {
				req := &fairleadv1.ShowPlacementRequest{
					Cell: cellName, Tenant: tenant, PageSize: cli.PageSizeMax, PageToken: token,
				}
				resp, err := cli.Call(cmd.Context(), s, "show the placement", s.Placement.ShowPlacement, req)
				if err != nil {
					return err
				}
				if token == "" {
					all.Cells, all.Unplaced = resp.GetCells(), resp.GetUnplaced()
				}
				all.Assignments = append(all.Assignments, resp.GetAssignments()...)
				token = resp.GetNextPageToken()
				if token == "" || limit > 0 && len(all.GetAssignments()) >= limit {
					break
				}
			}
			if limit > 0 && len(all.GetAssignments()) > limit {
				all.Assignments = all.GetAssignments()[:limit]
			}
			return printPlacement(a, s.Out, all)
		}),
	}
	cli.CellFlag(cmd, &cellName, "only this `cell`")
	cmd.Flags().StringVar(&tenant, "tenant", "", "only this `tenant`")
	cli.LimitFlag(cmd, &limit)
	return cmd
}

func printPlacement(a *cli.App, p *output.Printer, r *fairleadv1.ShowPlacementResponse) error {
	if !p.Human() {
		names := slices.Compact(cli.TextsOf(r.GetAssignments(), (*fairleadv1.Assignment).GetTenant))
		return p.Object(strings.Join(names, "\n"), r)
	}
	view := cellView(a)
	var rows [][]string
	for _, c := range r.GetCells() {
		rows = append(rows, view.Row(c))
	}
	if err := p.Section(view.Columns, rows); err != nil {
		return err
	}
	rows = nil
	for _, as := range r.GetAssignments() {
		rows = append(rows, []string{
			output.Safe(as.GetTenant()), output.Enum(as.GetClass(), "CLASS_"), output.Safe(as.GetCell()),
			strconv.FormatUint(as.GetEpoch(), 10),
			cli.LoadText(as.GetDemand()), shardText(as.GetHand()), output.Age(a.Now(), as.GetSince()),
		})
	}
	err := cli.Section(p, output.Columns(
		"TENANT", "CLASS", "CELL", "[EPOCH]", "DEMAND", "[SHARD]", "SINCE",
	), rows)
	if err != nil || len(r.GetUnplaced()) == 0 {
		return err
	}
	if err := p.Text(""); err != nil {
		return err
	}
	a.Hintf("%s", display.Command("placement explain", r.GetUnplaced()[0], display.Switch("now")))
	return p.Text(fmt.Sprintf("Unplaced tenants: %s",
		output.Safe(strings.Join(r.GetUnplaced(), ", "))))
}

func shardText(hand []int32) string {
	parts := make([]string, len(hand))
	for i, g := range hand {
		parts[i] = strconv.Itoa(int(g))
	}
	return output.Safe(strings.Join(parts, ","))
}

func placementPlanCommand(a *cli.App) *cobra.Command {
	var placeOnly bool
	cmd := &cobra.Command{
		Use: "plan", Short: "Show which tenants would be placed or moved",
		Long: `Show what placement would do now: which unplaced tenants it would place, and which
moves are worth their cost. Nothing is changed. Use "fairlead placement apply" to carry out the
plan.`,
		Example: "  fairlead placement plan\n  fairlead placement plan --place-only -o json",
		Args:    cli.Arguments(false),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "plan the placement", s.Placement.PlanPlacement,
				&fairleadv1.PlanPlacementRequest{PlaceOnly: placeOnly})
			if err != nil {
				return err
			}
			p := s.Out
			if !p.Human() {
				return p.Object(tenantsOf(resp.GetPlan()), resp.GetPlan())
			}
			if len(resp.GetPlan().GetDecisions()) > 0 {
				a.Hintf("%s", display.Command("placement apply",
					display.Flag("index", resp.GetPlan().GetIndex())))
			}
			return printPlan(a, p, resp.GetPlan())
		}),
	}
	placeOnlyFlag(cmd, &placeOnly)
	return cmd
}

func placeOnlyFlag(cmd *cobra.Command, placeOnly *bool) {
	cmd.Flags().BoolVar(placeOnly, "place-only", false,
		"only place tenants that have no cell, and move none")
}

// tenantsOf lists a plan's tenants for -o name.
func tenantsOf(plan *fairleadv1.PlacementPlan) string {
	return strings.Join(cli.TextsOf(plan.GetDecisions(), (*fairleadv1.PlacementDecision).GetTenant), "\n")
}

func printPlan(a *cli.App, p *output.Printer, plan *fairleadv1.PlacementPlan) error {
	if len(plan.GetDecisions()) == 0 {
		if err := p.Text("Nothing to place or move."); err != nil {
			return err
		}
	} else if err := p.Section(decisionColumns(), decisionRows(plan.GetDecisions())); err != nil {
		return err
	}
	var rows [][]string
	for _, w := range plan.GetWhales() {
		rows = append(rows, []string{
			output.Safe(w.GetTenant()), output.Safe(w.GetCell()), percent(w.GetShare()),
			output.Safe(w.GetSignal()), output.Age(a.Now(), w.GetSince()),
			output.Safe(w.GetVerdict()), output.Cut(output.Safe(w.GetText()), 80),
		})
	}
	err := cli.Section(p, output.Columns(
		"WHALE", "CELL", "SHARE", "SIGNAL", "SINCE", "RESULT", "[WHY]",
	), rows)
	if err != nil {
		return err
	}
	for i, held := range plan.GetHeld() {
		if i == 0 {
			if err := p.Text("\nDeferred:"); err != nil {
				return err
			}
		}
		if err := p.Text("  " + output.Safe(held)); err != nil {
			return err
		}
	}
	if before, after := plan.GetImbalanceBefore(), plan.GetImbalanceAfter(); before > 0 {
		return p.Text(fmt.Sprintf("\nThe fullest cell has %.2f times the average load now, and %.2f "+
			"times after this plan.", before, after))
	}
	return nil
}

func decisionColumns() []output.Column {
	return output.Columns(
		"TENANT", "FROM", "TO", "REASON", "DEMAND", "BYTES", "[GAIN PER BYTE]", "HOW",
	)
}

func decisionRows(decisions []*fairleadv1.PlacementDecision) [][]string {
	rows := make([][]string, 0, len(decisions))
	for _, d := range decisions {
		how := "immediately"
		switch {
		case d.GetTarget() == "":
			how = "no cell can take it"
		case d.GetNeedsMigration():
			how = "by migration"
		}
		rows = append(rows, []string{
			output.Safe(d.GetTenant()), output.Safe(d.GetSource()), output.Safe(d.GetTarget()),
			output.Safe(d.GetReason()), cli.LoadText(d.GetDemand()),
			output.Bytes(d.GetBytes()), strconv.FormatFloat(d.GetGainPerByte(), 'g', 3, 64), how,
		})
	}
	return rows
}

func placementApplyCommand(a *cli.App) *cobra.Command {
	var index uint64
	var placeOnly, dryRun, yes bool
	cmd := &cobra.Command{
		Use: "apply", Short: "Apply a placement plan",
		Long: `Apply a placement plan: place tenants that have no cell, and start migrations for
tenants that move.

With --index, the command applies the plan that you reviewed, and is rejected if the plan's
assumptions have changed. Without --index, it shows the current plan and asks for confirmation.`,
		Example: "  fairlead placement apply --index 4711\n  fairlead placement apply --place-only --yes",
		Args:    cli.Arguments(false),
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("index") && index == 0 {
				return failure.Usagef("use the index that fairlead placement plan printed, or omit the "+
					"flag", "--index is 0")
			}
			return nil
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			p := s.Out
			if index == 0 || dryRun {
				plan, err := cli.Call(cmd.Context(), s, "plan the placement", s.Placement.PlanPlacement,
					&fairleadv1.PlanPlacementRequest{PlaceOnly: placeOnly})
				if err != nil {
					return err
				}
				if dryRun && !p.Human() {
					return p.Object(tenantsOf(plan.GetPlan()), plan.GetPlan())
				}
				if p.Human() && (dryRun || !yes) {
					if err := printPlan(a, p, plan.GetPlan()); err != nil {
						return err
					}
				}
				if dryRun {
					a.Notef("Dry run: nothing was changed.")
					return nil
				}
				if err := a.Confirm(cmd.Context(), yes,
					fmt.Sprintf("Apply %d decisions?", len(plan.GetPlan().GetDecisions()))); err != nil {
					return err
				}
				index = plan.GetPlan().GetIndex() // apply exactly the plan that was shown
			}
			resp, err := cli.Call(cmd.Context(), s, "apply the placement", s.Placement.ApplyPlacement,
				&fairleadv1.ApplyPlacementRequest{Index: index, PlaceOnly: placeOnly})
			if err != nil {
				return err
			}
			if resp.GetNeedMigration() > 0 {
				a.Hintf("fairlead migrate list --live")
			}
			return a.PrintDone(p, tenantsOf(resp.GetPlan()), resp,
				"%d decisions took effect, and %d continue as migrations.", resp.GetApplied(),
				resp.GetNeedMigration())
		}),
	}
	cmd.Flags().Uint64Var(&index, "index", 0, "`index` of the plan that you reviewed")
	placeOnlyFlag(cmd, &placeOnly)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the plan without changing anything")
	cli.YesFlag(cmd, &yes)
	return cmd
}

func placementCheckCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "check", Short: "Check whether the cluster can survive the loss of any cell",
		Long: `Check the current placement, and simulate the loss of each cell. The command
reports cells that are down, and violations of capacity, required labels (such as residency) and
anti-affinity groups.

The exit code is 1 if it finds a problem.`,
		Example: "  fairlead placement check\n  fairlead placement check -o json",
		Args:    cli.Arguments(false),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "check the placement", s.Placement.CheckPlacement,
				&fairleadv1.CheckPlacementRequest{})
			if err != nil {
				return err
			}
			if err := printFindings(s.Out, resp); err != nil {
				return err
			}
			if n := len(resp.GetFindings()); n > 0 {
				remedy := "see the proposed moves with: fairlead placement plan"
				if f := resp.GetFindings()[0]; f.GetKind() == "cell_down" {
					remedy = "start with cell " + output.Safe(f.GetCell()) + ", which is down"
				}
				return &failure.Problem{
					Code: failure.Failed, What: "the placement check found " + display.Plural(n, "problem"),
					Remedy: remedy,
				}
			}
			return nil
		}),
	}
}

func printFindings(p *output.Printer, resp *fairleadv1.CheckPlacementResponse) error {
	if !p.Human() {
		var kinds []string
		for _, f := range resp.GetFindings() {
			kinds = append(kinds, f.GetKind())
		}
		return p.Object(strings.Join(kinds, "\n"), resp)
	}
	if len(resp.GetFindings()) == 0 {
		return p.Text(fmt.Sprintf("Simulated the loss of each of %d cells and found no problems.",
			resp.GetCellsTried()))
	}
	rows := make([][]string, 0, len(resp.GetFindings()))
	for _, f := range resp.GetFindings() {
		when := "now"
		if f.GetLost() != "" {
			when = "without " + output.Safe(f.GetLost())
		}
		rows = append(rows, []string{
			output.Safe(f.GetKind()), when, output.Safe(f.GetCell()), output.Safe(f.GetTenant()),
			output.Safe(f.GetText()),
		})
	}
	return p.Section(output.Columns("FAULT", "WHEN", "CELL", "TENANT", "WHY"), rows)
}

func placementExplainCommand(a *cli.App) *cobra.Command {
	var now bool
	cmd := &cobra.Command{
		Use: "explain TENANT", Short: "Explain why a tenant was placed in its cell",
		Long: `Show the scores behind a tenant's placement: for each cell, why it was excluded or
how its score was composed. With --now, the decision is recomputed without changing anything.`,
		Example: "  fairlead placement explain acme\n  fairlead placement explain acme --now -o json",
		Args:    cli.Arguments(false, "TENANT"),
		PreRunE: func(_ *cobra.Command, args []string) error {
			return cli.CheckTenant("TENANT", args[0])
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "explain the placement of "+args[0], s.Placement.ExplainPlacement,
				&fairleadv1.ExplainPlacementRequest{Tenant: args[0], Now: now})
			if err != nil {
				return err
			}
			return printExplained(a, s.Out, args[0], resp)
		}),
	}
	cmd.Flags().BoolVar(&now, "now", false,
		"recompute the decision instead of showing the recorded one")
	return cmd
}

func printExplained(
	a *cli.App, p *output.Printer, tenant string, r *fairleadv1.ExplainPlacementResponse,
) error {
	if !p.Human() {
		return p.Object(tenant, r)
	}
	as := r.GetAssignment()
	err := p.Describe([]output.Pair{
		{Key: "Tenant", Value: output.Safe(tenant)},
		{Key: "Cell", Value: output.Safe(as.GetCell())},
		{Key: "Since", Value: a.TimeWithAge(as.GetSince())},
		{Key: "Decided", Value: a.TimeWithAge(r.GetTime())},
	})
	if err != nil {
		return err
	}
	if text := strings.TrimRight(r.GetText(), "\n"); text != "" {
		return p.Text("\n" + output.SafeText(text))
	}
	return printCandidates(p, r.GetDecision())
}

// printCandidates prints the score table, for a server that sent no text.
func printCandidates(p *output.Printer, d *fairleadv1.PlacementDecision) error {
	var rows [][]string
	for _, c := range d.GetCandidates() {
		parts := make([]string, 0, len(c.GetParts()))
		for name, n := range c.GetParts() {
			parts = append(parts, fmt.Sprintf("%s %.3f", output.Safe(name), n))
		}
		sort.Strings(parts)
		score := output.None
		if c.GetRejected() == "" {
			score = fmt.Sprintf("%.3f", c.GetScore())
		}
		rows = append(rows, []string{
			output.Safe(c.GetCell()), score, output.Safe(c.GetRejected()), output.Safe(strings.Join(parts, ", ")),
		})
	}
	return cli.Section(p, output.Columns("CELL", "SCORE", "REJECTED", "PARTS"), rows)
}
