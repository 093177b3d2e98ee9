package sched

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/usable"
)

// This file describes the concurrency keys and budgets that more slots would not lift.

// OperationLimits returns the queues of a lane's operation, or nil if no key or budget applies.
// Without waiting jobs, it returns an empty queue with the budgets that the running ones use.
func (qy Query) OperationLimits(id cell.Lane, name cell.Operation) (queues []usable.Queue) {
	var first *queue
	l, op := qy.s.findLane(id), qy.s.offers.operations[name]
	if l != nil && op != nil {
		first = l.queue(op)
	}

	if first == nil {
		return qy.defaultLimits(id.Tenant, name)
	}

	if first.sibling == nil && len(first.keyed) == 0 && !qy.s.budgets.on() {
		return nil
	}
	for q := first; q != nil; q = q.sibling {
		queues = append(queues, qy.queueLimits(id.Tenant, q))
	}
	return queues
}

// RecentStarts returns the starts that count against a tenant's start rate.
func (qy Query) RecentStarts(id cell.TenantID) int64 {
	if t := qy.s.tenantOf(id); t != nil && t.caps != nil {
		return t.caps.starts.within(qy.s.now, t.caps.rate)
	}
	return 0
}

func (qy Query) defaultLimits(tenant cell.TenantID, name cell.Operation) []usable.Queue {
	needs := qy.s.budgets.needsOf(name, "", nil)
	if needs.n == 0 {
		return nil
	}

	var limits []usable.Limit
	for _, n := range needs.all() {
		limits = append(limits, n.limitOf(tenant, nil, qy.s.now))
	}
	return []usable.Queue{{Limits: limits}}
}

// queueLimits takes some of a queue's key groups for all, and one job's budgets for those of all.
func (qy Query) queueLimits(tenant cell.TenantID, q *queue) usable.Queue {
	out := usable.Queue{Jobs: int64(q.size), Startable: float64(q.unkeyed.len())}
	heads := q.heads(max(1, headsSeen/len(q.lane.queues)))
	if len(heads) == 0 {
		return out
	}

	keyed := slices.DeleteFunc(slices.Clone(heads), func(j *job) bool {
		return j.group == &q.unkeyed
	})
	scale := float64(len(q.keyed)) / float64(max(1, len(keyed)))
	for _, head := range keyed {
		out.Startable += scale * head.group.startable()
	}

	needs := qy.s.budgets.takes(heads[0])
	for _, n := range needs.all() {
		l := n.limitOf(tenant, meterOf(heads[0], n.budget), qy.s.now)
		if n.budget.Limit.Scope == cell.BudgetPerKey && heads[0].group.keys.gate() != nil {
			l = qy.limitOfKeys(n, keyed, scale)
		}
		out.Limits = append(out.Limits, l)
	}
	return out
}

// limitOfKeys adds up the limits of some key groups' budget keys, each of which stands for scale.
func (qy Query) limitOfKeys(n need, heads []*job, scale float64) (sum usable.Limit) {
	for _, head := range heads {
		if k := head.group.keys.gate(); k != nil {
			l, part := n.limitOf("", meterOf(head, n.budget), qy.s.now), scale/k.groupCount()
			sum.Burst, sum.PerSecond = sum.Burst+part*l.Burst, sum.PerSecond+part*l.PerSecond
		}
	}
	return sum
}

// groupCount returns how many key groups carry k, in any operation and class.
func (k *key) groupCount() float64 { return float64(max(1, int64(k.refs)-k.leases)) }

// startable returns how many of the group's jobs its keys would let start, if the groups that carry
// a key divide its capacity equally.
func (group *keyGroup) startable() float64 {
	jobs := float64(group.len())
	for _, k := range group.keys.all() {
		if k.away {
			return 0
		}
		jobs = min(jobs, float64(max(0, k.max-k.leases))/k.groupCount())
	}
	return jobs
}

// limitOf converts a budget from units to jobs. A shared one counts with the cell's share, so that
// the cells add up to its limit. The meter has the usage, and is nil if there is none.
func (n need) limitOf(tenant cell.TenantID, m *budget.Meter, now cell.Instant) usable.Limit {
	b, units := n.budget, float64(max(1, n.units))
	l, share := usable.Limit{ID: usable.ID{Name: string(b.ID)}}, b.meter.Share()
	if !b.shared() {
		l.ID.Owner = string(tenant)
	}

	switch {
	case b.Limit.Per == 0:
		l.AtOnce = float64(share) / units
	case m == nil || m.StoppedUntil() <= now:
		l.PerSecond = float64(share) / units / b.Limit.Per.Seconds()
		l.Burst = cmp.Or(m, &b.meter).Burst(now) / units
	}
	return l
}

// meterOf returns the meter that counts a job's use of a budget, or nil.
func meterOf(j *job, b *localBudget) *budget.Meter {
	if b.shared() {
		return &b.meter
	}
	if g := j.owner.gates(); g != nil {
		return g.accounts.Get(accountOf(j, b))
	}
	return nil
}
