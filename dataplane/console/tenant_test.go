package console

import (
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// checkTenantPage checks the page of a tenant that has the given lanes and 452 waiting jobs.
func checkTenantPage(t *testing.T, lanes []*pb.LaneMeasures, wanted ...string) {
	t.Helper()
	api := &fakeAPI{}
	api.answer("GetTenantMeasures", &pb.GetTenantMeasuresResponse{Tenant: "acme", Lanes: lanes})
	api.answer("GetUsage", &pb.GetUsageResponse{Classes: []*pb.ClassUsage{{Waiting: 452}}})

	text := textOf(t, api, "tenant?tenant=acme")
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in %s", want, text)
		}
	}
}

// The API's start times are those of the cell, which may have received the tenant later.
func TestTenantFiguresClaimNoStartTime(t *testing.T) {
	counts := &pb.Attainment{OnTime: 16}
	lanes := []*pb.LaneMeasures{{Objective: &pb.ObjectiveStatus{Now: counts, Period: counts}}}
	checkTenantPage(t, lanes, "0 of 16 late SLO report", "The longest recent wait was",
		"restart when the tenant is migrated")
}

func TestJobsInAnotherCellAreNotCalledDelayed(t *testing.T) {
	checkTenantPage(t, []*pb.LaneMeasures{{}, {Elsewhere: true}},
		"jobs are being migrated, and 452 are waiting.", "Including jobs in another cell")
}

func TestAMigrationIsNotBlamedForTheWaitInTheFormerCell(t *testing.T) {
	total := &pb.WorkMeasures{WaitSeconds: map[string]float64{"suspended": 21}}
	checkTenantPage(t, []*pb.LaneMeasures{{Total: total}},
		"during a migration", "may include the wait in the former cell")
}
