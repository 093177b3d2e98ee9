package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// UsualRun returns how long a tenant's jobs of an operation usually run. Until the tenant has
// finished one, it uses the jobs of all tenants. It returns 0 if there are none either.
func (qy Query) UsualRun(id cell.TenantID, name cell.Operation) time.Duration {
	return qy.s.usualRun(id, name)
}
