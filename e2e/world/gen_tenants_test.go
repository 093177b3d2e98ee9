package world

import (
	"fmt"
	"slices"
	"strings"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// quotaJobs is the quota of every tenant that has one.
const quotaJobs = 12

func (s *step) newTenant(id string) *pb.CreateTenantRequest {
	req := &pb.CreateTenantRequest{
		Id: id, Organization: pick(s, "", organizationIDs[0]), RunningMax: pick[int64](s, 0, 0, 2),
		ReservationInteractive: pick(s, 0, 0, 0.5),
	}
	if req.GetOrganization() != "" {
		req.ReservationInteractive = 0 // the organization has none to give
	}
	if s.sometimes(quotas, 60) {
		req.Quotas = []string{fmt.Sprintf("jobs=%d,per=%s", quotaJobs, pick(s, "day", "month"))}
		req.Terms = map[string]int64{"billing_day": pick[int64](s, 0, 15, 31)}
	}
	if s.sometimes(tinyBacklog, 50) {
		req.BacklogJobsMax = 6
	}
	return req
}

func tenantGenerators() []*generator {
	organization := func(s *step) string { return pick(s, organizationIDs...) }
	return []*generator{
		request(always, 12, func(s *step) *pb.CreateTenantRequest { return s.newTenant(s.tenant) }),
		request(always, 6, func(s *step) *pb.UpdateTenantRequest {
			return pick(s,
				&pb.UpdateTenantRequest{Id: s.tenant, Weight: new(pick(s, 0.5, 1, 4))},
				&pb.UpdateTenantRequest{Id: s.tenant, RunningMax: new(pick[int64](s, 0, 1, 3))},
				&pb.UpdateTenantRequest{
					Id: s.tenant, Organization: new(pick(s, "", organization(s))),
				},
				// The run is too short to reach any of these days, so a change grants nothing.
				&pb.UpdateTenantRequest{Id: s.tenant, Terms: map[string]int64{
					"billing_day": pick[int64](s, 0, 15, 31),
				}},
				&pb.UpdateTenantRequest{Id: s.tenant, Plan: new(pick(s, "", planID))},
				&pb.UpdateTenantRequest{Id: s.tenant, Terms: map[string]int64{
					"submit_rate": pick[int64](s, 2, 100), "overflow": pick[int64](s, 1, 2),
				}},
			)
		}),
		request(pauses, 22, func(s *step) *pb.PauseTenantRequest {
			return pick(s,
				&pb.PauseTenantRequest{Id: s.tenant},
				&pb.PauseTenantRequest{Id: s.tenant},
				&pb.PauseTenantRequest{Id: s.tenant, Class: s.class(), Refuse: s.chance(30)},
				&pb.PauseTenantRequest{Id: s.tenant, Operation: plainOperation},
			)
		}),
		request(pauses, 26, func(s *step) *pb.ResumeTenantRequest {
			return &pb.ResumeTenantRequest{Id: s.tenant, All: s.chance(70)}
		}),
		request(quotas, 2, func(s *step) *pb.ResetQuotaRequest {
			s.model.allowQuotaReset(s.tenant)
			return &pb.ResetQuotaRequest{Id: s.tenant}
		}),
		request(always, 1, func(s *step) *pb.GetTenantRequest {
			return &pb.GetTenantRequest{Id: s.tenant}
		}),
		request(always, 2, func(s *step) *pb.ExplainTenantRequest {
			return &pb.ExplainTenantRequest{Id: s.tenant}
		}),
		fixed(always, &pb.ListTenantsRequest{}),

		request(deletions, 4, func(s *step) *pb.DeleteTenantRequest {
			return &pb.DeleteTenantRequest{Id: s.tenant}
		}),
		request(deletions, 1, func(s *step) *pb.GetDeletionRequest {
			return &pb.GetDeletionRequest{Id: s.tenant}
		}),
		fixed(deletions, &pb.ListDeletionsRequest{}),

		request(plans, 2, func(s *step) *pb.CreateOrganizationRequest {
			return &pb.CreateOrganizationRequest{Id: organization(s)}
		}),
		request(plans, 2, func(s *step) *pb.UpdateOrganizationRequest {
			return &pb.UpdateOrganizationRequest{
				Id: organization(s), Weight: new(pick(s, 1.0, 3.0)),
			}
		}),
		request(organizationLimits, 8, func(s *step) *pb.UpdateOrganizationRequest {
			return &pb.UpdateOrganizationRequest{
				Id: organizationIDs[0], Limit: new(pick(s, 0, 2.0, 6)),
				ReservationInteractive: new(pick(s, 0, 1.0)),
			}
		}),
		request(plans, 1, func(s *step) *pb.GetOrganizationRequest {
			return &pb.GetOrganizationRequest{Id: organization(s)}
		}),
		request(plans, 2, func(s *step) *pb.DeleteOrganizationRequest {
			return &pb.DeleteOrganizationRequest{Id: organization(s)}
		}),
		fixed(plans, &pb.ListOrganizationsRequest{}),
	}
}

const planID = "basic"

func planGenerators() []*generator {
	settings := func(s *step) map[string]string {
		return map[string]string{"weight": pick(s, "1", "2"), "running_max": pick(s, "2", "5")}
	}
	return []*generator{
		request(plans, 4, func(s *step) *pb.CreatePlanRequest {
			return &pb.CreatePlanRequest{Id: planID, Default: s.chance(50), Settings: settings(s)}
		}),
		request(plans, 3, func(s *step) *pb.UpdatePlanRequest {
			return &pb.UpdatePlanRequest{Id: planID, Settings: settings(s), DryRun: s.chance(20)}
		}),
		request(plans, 3, func(s *step) *pb.ApplyManifestRequest {
			objects := []*pb.ManifestObject{
				{Kind: "plan", Id: planID, Fields: settings(s)},
				{Kind: "tenant", Id: s.tenant, Fields: map[string]string{"plan": planID}},
			}
			return &pb.ApplyManifestRequest{Objects: objects, Complete: true, DryRun: s.chance(20)}
		}),
		fixed(plans, &pb.DeletePlanRequest{Id: planID}),
		fixed(plans, &pb.GetPlanRequest{Id: planID}),
		fixed(plans, &pb.ListPlansRequest{}),
	}
}

// Each budget applies to the operation of the same name.
const (
	heldBudget = "database"
	rateBudget = "sms"
)

func budgetLimit(id string, units int) string {
	if id == rateBudget {
		return fmt.Sprint(units, "/5s")
	}
	return fmt.Sprint(units)
}

func newBudget(id string, units int) *pb.CreateBudgetRequest {
	return &pb.CreateBudgetRequest{
		Id: id, Limit: budgetLimit(id, units), Operations: map[string]int32{id: 1},
	}
}

func budgetGenerators() []*generator {
	id := func(s *step) string { return pick(s, heldBudget, heldBudget, rateBudget) }
	return []*generator{
		// A backlog keeps the budget in demand.
		request(budgets, 8, func(s *step) *pb.SubmitBatchRequest {
			job := &pb.JobSpec{
				Operation: id(s), Class: s.class(),
				Labels: map[string]string{behaviorLabel: runsLong},
			}
			return &pb.SubmitBatchRequest{Jobs: slices.Repeat([]*pb.JobSpec{job}, 4)}
		}),
		request(budgets, 3, func(s *step) *pb.CreateBudgetRequest {
			return newBudget(id(s), 1+s.IntN(6))
		}),
		request(budgets, 8, func(s *step) *pb.UpdateBudgetRequest {
			budget := id(s)
			limit := budgetLimit(budget, 1+s.IntN(6))
			if budget == rateBudget {
				period := pick(s, "/5s", "/5s", " tokens/5s", "/5s unpaced",
					" tokens/5s per tenant")
				limit = strings.Replace(limit, "/5s", period, 1)
			}
			return &pb.UpdateBudgetRequest{Id: budget, Limit: &limit}
		}),
		request(budgets, 1, func(s *step) *pb.DeleteBudgetRequest {
			return &pb.DeleteBudgetRequest{Id: id(s)}
		}),
		request(budgets, 1, func(s *step) *pb.GetBudgetRequest {
			return &pb.GetBudgetRequest{Id: id(s)}
		}),
		fixed(budgets, &pb.ListBudgetsRequest{}),
	}
}

func keyGenerators() []*generator {
	newKey := func(s *step) *pb.CreateKeyRequest {
		return &pb.CreateKeyRequest{Tenant: s.tenant, Scopes: []pb.Scope{pb.Scope_SCOPE_READ}}
	}
	return []*generator{
		request(always, 1, newKey),
		script[*pb.RevokeKeyRequest](always, 1, func(s *step) {
			if created, err := call[*pb.CreateKeyResponse](s.client, newKey(s)); err == nil {
				s.withKey(created.GetSecret()).try(&pb.ListJobsRequest{})
				s.try(&pb.RevokeKeyRequest{Id: created.GetKey().GetId()})
			}
		}),
		fixed(always, &pb.ListKeysRequest{}),
	}
}
