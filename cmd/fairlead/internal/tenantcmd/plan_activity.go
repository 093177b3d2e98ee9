package tenantcmd

import (
	"context"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// withActivity adds the last hour's statistics to a table of plans. The table is useful without
// them, so they are left out if they are unavailable, as with an earlier release.
func withActivity(
	ctx context.Context, a *cli.App, s *cli.Session, view output.View[*fairleadv1.Plan],
) output.View[*fairleadv1.Plan] {
	if !s.Out.Human() {
		return view
	}
	ctx, cancel := context.WithTimeout(ctx, cli.CellTimeout)
	defer cancel()
	m, err := s.Incidents.ListPlanMeasures(ctx, &fairleadv1.ListPlanMeasuresRequest{})
	if err != nil {
		return view
	}
	if missing := m.GetMissingCells(); len(missing) > 0 {
		a.Notef("The statistics are missing %s.", output.Safe(strings.Join(missing, ", ")))
	}
	row, at := view.Row, len(view.Columns)-1 // the long list of settings stays last
	view.Columns = slices.Insert(view.Columns, at,
		output.Columns("WAIT P95", "WORK", "REJECTED", "COST")...)
	view.Row = func(p *fairleadv1.Plan) []string {
		for _, x := range m.GetPlans() {
			if x.GetPlan() == p.GetId() {
				return slices.Insert(row(p), at, output.ProtoDuration(x.GetWaitP95()),
					output.Share(x.GetCompletedShare()), cli.Decimal(x.GetRejected()), output.Share(
						x.GetCostShare()))
			}
		}
		return slices.Insert(row(p), at, slices.Repeat([]string{output.None}, 4)...)
	}
	return view
}
