package tenantcmd

import (
	"context"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// planActivity returns the last hour's statistics for a table of plans. The table is useful without
// them, so it returns nil if they are unavailable, as with an earlier release.
func planActivity(ctx context.Context, s *cli.Session) *pb.ListPlanMeasuresResponse {
	if !s.Out.Human() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cli.CellTimeout)
	defer cancel()
	m, err := s.Incidents.ListPlanMeasures(ctx, &pb.ListPlanMeasuresRequest{})
	if err != nil {
		return nil
	}
	if missing := m.GetMissingCells(); len(missing) > 0 {
		s.Notef("The statistics are missing %s.", output.Safe(strings.Join(missing, ", ")))
	}
	return m
}

func addActivity(f *output.Fields, m *pb.ListPlanMeasuresResponse, plan string) {
	var wait, work, rejected, cost string
	for _, x := range m.GetPlans() {
		if x.GetPlan() == plan {
			wait, work = output.ProtoDuration(x.GetWaitP95()), output.Share(x.GetCompletedShare())
			rejected, cost = cli.Decimal(x.GetRejected()), output.Share(x.GetCostShare())
		}
	}
	f.Column("WAIT P95", wait)
	f.Column("WORK", work)
	f.Column("REJECTED", rejected)
	f.Column("COST", cost)
}
