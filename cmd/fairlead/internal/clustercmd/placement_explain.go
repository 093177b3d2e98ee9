package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const scoreLegend = `A reservation counts as demand, even if it is unused.
The highest SCORE wins. It is the sum of these terms:
  FIT        How well the cell's load suits the tenant, from 0 to 1. Emptier cells score higher,
             except that small tenants are packed together on pinned workers.
  BALANCE    A penalty for a cell that would have more than its share of the load.
  HOURS      A bonus on pinned workers, if the tenant peaks in the cell's quiet hours.
  STABILITY  A bonus for the tenant's current cell.
  DEDICATED  A bonus for a cell that is dedicated to the tenant or its organization.`

func placementExplainCommand(a *cli.App) *cobra.Command {
	var now bool
	cmd := a.AdminCommand(cli.Spec{
		Use: "explain TENANT", Short: "Explain why a tenant was placed in its cell",
		Long: `Say why a tenant's cell was chosen, and show each cell's score or the reason that it was
excluded. With --now, the decision is recomputed from today's demand without changing anything.`,
		Example: "  fairlead placement explain acme\n  fairlead placement explain acme --now -o json",
		Check:   cli.TenantArgument,
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Call(ctx, s, "explain the placement of "+s.Arg,
				s.Placement.ExplainPlacement,
				&pb.ExplainPlacementRequest{Tenant: s.Arg, Now: now})
			if err != nil {
				return err
			}
			return printExplained(s, s.Arg, resp, now)
		},
	})
	cmd.Flags().BoolVar(&now, "now", false,
		"recompute the decision instead of showing the recorded one")
	return cmd
}

func printExplained(s *cli.Session, tenant string, r *pb.ExplainPlacementResponse, now bool) error {
	as := r.GetAssignment()
	var desc output.Fields
	desc.Line("Tenant", tenant)
	desc.Line("Cell", as.GetCell())
	desc.Line("Since", s.TimeWithAge(as.GetSince()))
	desc.Line("Decided", s.TimeWithAge(r.GetTime()))

	d := readDecision(r)
	desc.Line("Demand", d.demandText())
	desc.Append(output.Text(strings.Join(d.details, "\n")))
	if r.GetText() == "" {
		addCandidates(&desc, r.GetDecision())
	}
	if len(d.scored) > 0 {
		desc.Append(output.Text(scoreLegend))
	}
	if d.recomputed && !now && as != nil {
		desc.Textf("The original decision is no longer stored, so this one was computed now.")
	}
	if !d.recomputed && s.Out.Human() {
		defer s.HintCommand("placement explain", tenant, display.Switch("now"))
	}
	return s.Out.Result(tenant, r, output.Text(output.Safe(d.sentence())), desc)
}

// addCandidates adds the score table, for a server that sent no text.
func addCandidates(desc *output.Fields, d *pb.PlacementDecision) {
	table := desc.Table("CELL", "SCORE", "REJECTED", "PARTS")
	for _, c := range d.GetCandidates() {
		parts := make([]string, 0, len(c.GetParts()))
		for name, n := range c.GetParts() {
			parts = append(parts, fmt.Sprintf("%s %.3f", output.Safe(name), n))
		}

		slices.Sort(parts)
		score := output.None
		if c.GetRejected() == "" {
			score = fmt.Sprintf("%.3f", c.GetScore())
		}
		table.Add(c.GetCell(), score, c.GetRejected(), strings.Join(parts, ", "))
	}
}
