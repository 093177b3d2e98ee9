package main

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// AbandonCell treats every cell as lost, with one migration and one deletion that wait for it.
func (c *fakeCluster) AbandonCell(
	_ context.Context, req *fairleadv1.AbandonCellRequest,
) (*fairleadv1.AbandonCellResponse, error) {
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	one, err := c.findLocked(req.GetName())
	if err != nil {
		return nil, err
	}
	resp := &fairleadv1.AbandonCellResponse{
		Cell: one, TenantsLost: 2, Tenants: []string{"acme", "globex"}, JobsLost: 3,
		Migrations: []*fairleadv1.AbandonedMigration{
			{Id: "mig_1", Tenant: "hooli", Survivor: "cell-b", Outcome: "copy"},
		},
		Deletions: []string{"initech"},
	}
	if !req.GetDryRun() {
		one.Phase = fairleadv1.CellPhase_CELL_PHASE_ABANDONED
		one.AbandonTime = timestamppb.New(fakeTime)
		if !req.GetKeepTenants() {
			one.Tenants = 0
		}
	}
	return resp, nil
}
