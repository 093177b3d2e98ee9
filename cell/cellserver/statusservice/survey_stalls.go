package statusservice

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/proto/problem"
)

// stallWork is the cost of finding a stalled tenant's longest job, charged to surveyPiece.
const stallWork = 16

// stalledTenant reports a tenant whose running jobs do not finish while others wait behind them.
// Such a wait is the tenant's own, so no incident would show it.
func (x *survey) stalledTenant(v replica.View, t *engine.Tenant) {
	stall, stalled := v.Leader.Query().Stalled(x.now, t)
	if !stalled {
		return
	}
	x.work += stallWork

	s := x.subject(t.Policy.Tenant)
	s.Count = stall.Waiting
	if j := stall.Longest; j != nil {
		s.Operation = string(j.Spec.Operation)
		s.JobId = j.ID.String()
	}

	usual := "the usual run time is not known yet"
	if stall.Usual > 0 {
		usual = "the usual run time is " + display.Duration(stall.Usual)
	}
	s.Detail = fmt.Sprintf("%s not finished in %s, and %s; a handler may hang or wait for other jobs",
		display.Count(stall.Running, "running job has", "running jobs have"),
		display.Duration(stall.For.Round(time.Second)), usual)
	x.report(x.warn(problem.StalledTenants, "", x.now.Add(-stall.For), s))
}
