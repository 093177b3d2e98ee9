package costing

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Reuse describes a tenant whose id an earlier tenant had.
type Reuse struct {
	Generation cell.Epoch
	Since      cell.Instant // when the earlier tenant's deletion finished
}

// Reuses has the tenants whose ids were reused.
type Reuses map[cell.TenantID]Reuse

// Identify assigns a generation to an hour's rows that lack one, based on the hour. A row from the
// hour of the deletion may mix two tenants. It goes to the earlier one, so that a new tenant is
// never billed for its predecessor.
func (r Reuses) Identify(hour cell.Instant, rows []*Usage) {
	if len(r) == 0 {
		return
	}

	for _, u := range rows {
		switch reuse, reused := r[u.Payer.Tenant]; {
		case !reused:
		case hour > reuse.Since:
			u.Payer.Generation = reuse.Generation
		case u.Payer.Plan == "":
			u.Payer.Plan = tenancy.NoPlan // which makes its generation of 0 count
		}
	}
}
