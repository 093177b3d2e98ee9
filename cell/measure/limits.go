package measure

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// This file notes when an operator lowers a tenant's limit. The census passes over a lone tenant at
// its own limit, which must not hide a mistaken setting that has stopped the only active one.

// A lowered limit counts for a backlog that begins within loweredFor, and for at most loweredMax.
// After that, it is simply the tenant's limit.
const loweredFor, loweredMax = 5 * time.Minute, 3 * time.Hour

// tenantLimits follows the limits of a lane's tenant. A limit of 0 is none.
type tenantLimits struct {
	running, starts, compute float32
	lowered                  cell.Instant // or 0
	usualLoad                bool         // the lane has neither more nor longer jobs than usual
}

// followLimits notes a change of the limits. They do not count as lowered if the lane already had a
// backlog, because operators also lower limits to contain a flood.
func (a *activity) followLimits(now cell.Instant, p *tenancy.TenantPolicy) {
	is := tenantLimits{running: float32(p.RunningMax), compute: float32(p.Limit)}
	if p.Starts.Per > 0 {
		is.starts = float32(p.Starts.Jobs) / float32(p.Starts.Per.Seconds())
	}

	if a.limits == nil {
		if is == (tenantLimits{}) {
			return
		}
		a.limits = &tenantLimits{}
	}

	was := *a.limits
	is.lowered = was.lowered
	switch since := now.Sub(is.lowered); {
	case is.anyBelow(was) && a.load.Settled():
		is.lowered = now
	case was.anyBelow(is), since > loweredMax, since > loweredFor && a.overdue == 0:
		is.lowered = 0
	}

	*a.limits = is
}

func (l *tenantLimits) areLowered() bool { return l != nil && l.lowered != 0 }

func (l *tenantLimits) anyBelow(other tenantLimits) bool {
	below := func(a, b float32) bool { return a > 0 && (b == 0 || a < b) }
	return below(l.running, other.running) || below(l.starts, other.starts) ||
		below(l.compute, other.compute)
}

// noteLoad records whether the lane's load is as usual. l may be nil.
func (l *tenantLimits) noteLoad(judged *cause.Lane) {
	if l.areLowered() {
		l.usualLoad = !judged.SubmittedMore() && !judged.RunsLonger()
	}
}

// holdUsualLoad reports whether a usual load waits at a limit that has fallen. l may be nil.
func (l *tenantLimits) holdUsualLoad(r cause.Reason) bool {
	followed := r == cause.RunningCap || r == cause.StartRate || r == cause.ComputeLimit
	return followed && l.areLowered() && l.usualLoad
}
