package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// A job overruns after stallRuns times its usual run time, but not before overrunMin.
const overrunMin = 30 * time.Second

// Overrun counts a tenant's running jobs that have run far longer than usual.
type Overrun struct {
	Jobs int64
	// Longest is the time for which the oldest has run, and Usual the usual time of its operation.
	Longest, Usual time.Duration
}

// Overruns returns the tenants with such jobs on the platform's workers, among the first leasesSeen
// leases. Unlike [Query.Stalled], it does not ask what other jobs wait for, or whether some finish.
func (q *Query) Overruns(now cell.Instant) map[cell.TenantID]Overrun {
	found, all := map[cell.TenantID]Overrun{}, q.leases.heap
	for _, le := range all[:min(len(all), leasesSeen)] {
		ran := le.runningFor()
		if ran < overrunMin || !le.usesSlot() || le.session.stalled(now) {
			continue
		}

		// An operation without a history cannot be compared with the tenant's other operations.
		tenant := le.laneState.lane.Tenant
		usual := q.core.sched.Query().UsualRun(tenant, le.operation)
		if usual == 0 || ran < stallRuns*usual {
			continue
		}

		o := found[tenant]
		o.Jobs++
		if ran > o.Longest {
			o.Longest, o.Usual = ran, usual
		}
		found[tenant] = o
	}
	return found
}
