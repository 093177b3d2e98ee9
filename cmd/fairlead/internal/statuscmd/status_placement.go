package statuscmd

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// notePlacement adds the migrations that await completion, and the tenants whose cells violate their
// rules, to a human-readable overview. Like notePauses, it ignores errors.
func notePlacement(ctx context.Context, s *cli.Session, o *pb.GetOverviewResponse) {
	if o.GetVerdict() == nil || !s.Out.Human() || controlDown(o) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, autopilotTimeout)
	defer cancel()

	var moved, misplaced []string
	var calls sync.WaitGroup
	calls.Go(func() { moved = movedTenants(ctx, s) })
	calls.Go(func() { misplaced = misplacedTenants(ctx, s) })
	calls.Wait()

	note := func(format string, tenants []string) {
		if len(tenants) > 0 {
			who := andOthers(tenants[0], int64(len(tenants)-1))
			o.Verdict.Notes = append(o.Verdict.Notes, fmt.Sprintf(format, who))
		}
	}
	note("Migrated, and awaiting fairlead migrate complete: %s (see fairlead migrate list).", moved)
	note("In a cell that violates its rules: %s (see fairlead placement check).", misplaced)
}

func movedTenants(ctx context.Context, s *cli.Session) (tenants []string) {
	const listedMax = 500

	list, _ := s.Migrations.ListMigrations(ctx,
		&pb.ListMigrationsRequest{Live: true, PageSize: listedMax})
	for _, m := range list.GetMigrations() {
		if m.GetState() == pb.MigrationState_MIGRATION_STATE_CUT_OVER {
			tenants = append(tenants, m.GetTenant())
		}
	}
	return tenants
}

func misplacedTenants(ctx context.Context, s *cli.Session) (tenants []string) {
	check, _ := s.Placement.CheckPlacement(ctx, &pb.CheckPlacementRequest{RulesOnly: true})
	for _, f := range check.GetFindings() {
		// An earlier release returns all findings.
		if f.GetLost() == "" && (f.GetKind() == "residency" || f.GetKind() == "anti_affinity") {
			tenants = append(tenants, f.GetTenant())
		}
	}
	return slices.Compact(tenants)
}
