package world

import (
	"fmt"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const billInvariant = "the cost report matches the ledger"

// account identifies a tenant id's jobs in one cell. It adds up all tenants with that id.
type account struct {
	tenant cell.TenantID
	cell   cell.ID
}

// countStart enters a grant in the ledger if it is billed as a job. The model's lock is held.
func (m *model) countStart(in cell.ID, grant *engine.GrantFact, j *engine.Job) {
	if j.Attempt == 1 && !grant.Resume && !j.Lease.Private {
		m.started[account{j.Lane.ID.Tenant, in}]++
	}
}

// billableJobs returns the range of a tenant's bill. A lost cell takes its last records with it.
func (m *model) billableJobs(tenant string) (least, most int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range m.cells {
		most += m.started[account{cell.TenantID(tenant), id}]
	}
	return most - m.started[account{cell.TenantID(tenant), m.lostCell}], most
}

// usage is a tenant's part of a cost report or of a ledger.
type usage struct {
	jobs        int64
	slotSeconds float64
}

// readBill returns the cluster's cost report by tenant, and the cells' coverage.
func (o operator) readBill() (map[string]usage, []*pb.CostCoverage, error) {
	resp, err := call[*pb.GetClusterCostResponse](o.quietly(), &pb.GetClusterCostRequest{
		Report: &pb.GetCostReportRequest{SlotHourMicros: 50_000},
	})

	bill := map[string]usage{}
	for _, l := range resp.GetReport().GetLines() { // one for each generation and organization
		id, _, _ := strings.Cut(l.GetTenant(), " ")
		u := bill[id]
		bill[id] = usage{u.jobs + l.GetJobs(), u.slotSeconds + 3600*l.GetUsedSlotHours()}
	}
	return bill, resp.GetReport().GetCells(), err
}

// checkBill returns nil if the cost report counts each job that the logs have started.
func (o operator) checkBill() error {
	bill, _, err := o.readBill()
	if err != nil {
		return err
	}

	for _, id := range tenantIDs {
		if least, most := o.model.billableJobs(id); bill[id].jobs < least || bill[id].jobs > most {
			return fmt.Errorf("%s is billed for %d jobs, want %d to %d", id, bill[id].jobs, least, most)
		}
	}
	return nil
}
