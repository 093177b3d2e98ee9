package world

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Two equal cells each have a backlog of 55% of the disk allowance.
func TestTenantMovesOnlyWhereItFits(t *testing.T) {
	const diskBytes, jobs = 4 << 20, 40
	s := scenario{seed: 1, plain: true, empty: true, diskBytes: diskBytes}
	runScriptIn(t, s, func(o operator) {
		const goal = "a tenant moves only where it fits"
		payload := &pb.Payload{Body: &pb.Payload_Data{Data: make([]byte, diskBytes*55/100/jobs)}}
		for i, id := range tenantIDs[:2] {
			o.retryCall(goal, &pb.CreateTenantRequest{
				Id: id, Placement: &pb.PlacementRules{Cell: cellNames[i]},
			})
			pause(o.alive, 2*time.Second)
			for range jobs {
				job := &pb.JobSpec{Operation: "unoffered", Payload: payload}
				operator{o.forTenant(id).quietly()}.mustCall(&pb.SubmitRequest{Job: job})
			}
		}
		mover, full, empty := tenantIDs[0], cellNames[1], cellNames[2]
		o.mustCall(&pb.UpdateTenantRequest{Id: mover, Placement: &pb.PlacementRules{}})
		pause(o.alive, 15*time.Second) // until the cells are measured

		for target, want := range map[string]bool{full: true, empty: false} {
			req := &pb.PlanMigrationRequest{Tenant: mover, Target: target}
			plan, _ := o.mustCall(req).(*pb.PlanMigrationResponse)
			if got := fmt.Sprint(plan.GetBlockers()); strings.Contains(got, "does not fit") != want {
				o.fail(goal, "the blockers for %s are %s, want a shortage: %v", target, got, want)
			}
		}

		placed := fmt.Sprint(o.mustCall(&pb.ExplainPlacementRequest{Tenant: mover, Now: true}))
		if !strings.Contains(placed, "backlog takes") {
			o.fail(goal, "placement says %s, want it to reject %s", placed, full)
		}

		o.mustCall(&pb.StartMigrationRequest{Tenant: mover, Target: full})
		pause(o.alive, 10*time.Second)
		waiting, _ := o.mustCall(&pb.GetMigrationRequest{Tenant: mover}).(*pb.GetMigrationResponse)
		if got := waiting.GetMigration().GetState(); got != pb.MigrationState_MIGRATION_STATE_DECLARED {
			o.fail(goal, "the migration is %v, want it declared", got)
		}

		o.mustCall(&pb.UpdateTenantRequest{Id: tenantIDs[1], Placement: &pb.PlacementRules{}})
		o.cancelAllJobs(goal) // the operator then expects the migration to finish
	})
}
