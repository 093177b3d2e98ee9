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

// Identify decides by time whose rows of an hour those without a generation are. Such a row may mix
// two tenants in the hour of the deletion. It then goes to the earlier one, so that nobody pays for
// a predecessor.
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
