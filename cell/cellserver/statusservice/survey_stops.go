package statusservice

import (
	"cmp"

	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/proto/problem"
)

// stops reports the budgets and operations that are paused automatically, once for each tenant. A
// tenant's own summary omits those of a shared budget, which it may not use.
func (x *survey) stops(v replica.View) {
	reported := map[[2]string]bool{}
	for _, stop := range v.Leader.Stops() {
		name := cmp.Or(string(stop.Budget), string(stop.Operation))
		key := [2]string{string(stop.Tenant), name}
		if reported[key] || x.only != "" && x.only != stop.Tenant {
			continue
		}
		reported[key] = true
		s := x.subject(stop.Tenant)
		s.BudgetId, s.Operation = string(stop.Budget), string(stop.Operation)
		s.Detail = stop.Reason.String()
		x.report(x.warn(problem.Throttled, name, 0, s))
	}
}
