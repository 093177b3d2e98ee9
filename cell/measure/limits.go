package measure

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// A lowered limit explains a backlog that begins within loweredFor, and for at most loweredMax. After
// that, it is simply the tenant's limit.
const loweredFor, loweredMax = 5 * time.Minute, 3 * time.Hour

// tenantLimits follows the limits of a lane's tenant. A limit of 0 is none.
type tenantLimits struct {
	running, starts, compute float32
	lowered                  cell.Instant // or 0
	loweredName              string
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
	is.lowered, is.loweredName = was.lowered, was.loweredName
	switch since := now.Sub(is.lowered); {
	case is.firstBelow(was) != "" && a.load.Settled():
		is.lowered, is.loweredName = now, is.firstBelow(was)
	case was.firstBelow(is) != "", since > loweredMax, since > loweredFor && a.overdue == 0:
		is.lowered = 0
	}

	*a.limits = is
}

func (l *tenantLimits) areLowered() bool { return l != nil && l.lowered != 0 }

// firstBelow names a limit that is lower than in other, or returns "".
func (l tenantLimits) firstBelow(other tenantLimits) string {
	below := func(a, b float32) bool { return a > 0 && (b == 0 || a < b) }
	switch {
	case below(l.running, other.running):
		return "running cap"
	case below(l.starts, other.starts):
		return "start rate"
	case below(l.compute, other.compute):
		return "compute limit"
	}
	return ""
}
