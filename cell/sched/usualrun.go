package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// UsualRun returns how long a tenant's jobs of an operation usually run. Until the tenant has
// finished one, it uses the jobs of all tenants. It returns 0 if there are none either.
func (qy Query) UsualRun(id cell.TenantID, name cell.Operation) time.Duration {
	if t := qy.s.tenantOf(id); t != nil {
		if e := t.find(name); e != nil && e.runs.sum > 0 {
			return e.runs.typical()
		}
	}
	if op := qy.s.offers.operations[name]; op != nil && op.runs.sum > 0 {
		return op.runs.typical()
	}
	return 0
}
