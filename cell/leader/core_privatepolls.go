package leader

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
)

// privatePolls indexes the open polls of tenants' own workers. Thousands of them may be idle, and
// visiting those for every log entry would slow all other tenants.
//
// A poll is asleep only while its tenant has no waiting job. A job begins to wait only in
// [core.add], which wakes the tenant's polls, so no poll can miss one. A job that is held back by a
// limit or a pause counts as waiting, so its release needs no wake-up.
type privatePolls struct {
	awake    []*Call // in arrival order
	asleep   map[cell.TenantID][]*Call
	arrivals uint64
}

func newPrivatePolls() privatePolls {
	return privatePolls{asleep: map[cell.TenantID][]*Call{}}
}

func byArrival(a, b *Call) int { return cmp.Compare(a.arrival, b.arrival) }

func (pp *privatePolls) add(c *Call, query sched.Query) {
	pp.arrivals++
	c.arrival = pp.arrivals

	if !pp.sleepIfIdle(c, query) {
		pp.awake = append(pp.awake, c)
	}
}

func (pp *privatePolls) remove(c *Call) {
	if i, awake := slices.BinarySearchFunc(pp.awake, c, byArrival); awake {
		pp.awake = slices.Delete(pp.awake, i, i+1)
		return
	}

	tenant := c.session.id.Tenant
	pp.asleep[tenant] = slices.DeleteFunc(pp.asleep[tenant], func(o *Call) bool { return o == c })
	if len(pp.asleep[tenant]) == 0 {
		delete(pp.asleep, tenant)
	}
}

// wake returns a tenant's polls to their places in the order of arrival.
func (pp *privatePolls) wake(tenant cell.TenantID) {
	for _, c := range pp.asleep[tenant] {
		i, _ := slices.BinarySearchFunc(pp.awake, c, byArrival)
		pp.awake = slices.Insert(pp.awake, i, c)
	}
	delete(pp.asleep, tenant)
}

// withJobs returns the polls whose tenants have waiting jobs, in arrival order. The result is valid
// until a job is added, or a poll opens or closes.
func (pp *privatePolls) withJobs(query sched.Query) []*Call {
	pp.awake = slices.DeleteFunc(pp.awake, func(c *Call) bool { return pp.sleepIfIdle(c, query) })
	return pp.awake
}

// sleepIfIdle puts a poll to sleep if its tenant has no waiting job, and reports whether it did.
func (pp *privatePolls) sleepIfIdle(c *Call, query sched.Query) bool {
	tenant := c.session.id.Tenant
	if query.HasWaiting(tenant) {
		return false
	}

	pp.asleep[tenant] = append(pp.asleep[tenant], c)
	return true
}
