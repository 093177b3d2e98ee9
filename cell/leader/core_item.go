package leader

import (
	"math"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
)

// itemOf converts a job in the state to a scheduler item.
func (co *core) itemOf(j *engine.Job) sched.Item {
	spec := j.Spec.Whole()
	it := co.item(j.ID, j.Lane.ID, &spec, j.Seq, j.Created)
	it.Deadline, it.Keys = j.Expiry(), boundsNow(j.Lane.Tenant, it.Keys)
	it.Bytes += j.Checkpoint().Bytes()
	it.Retried = retriesOf(j) > 0 && co.sched.Throttles().MayThrottle(j.Lane.ID.Tenant)
	it.Delayed = int32(min(max(0, j.WakeAt.Sub(j.Created)/time.Second), math.MaxInt32))
	return it
}

// item is itemOf for a job that is being submitted.
func (co *core) item(
	id cell.JobID, lane cell.Lane, spec *engine.Spec, seq uint64, created cell.Instant,
) sched.Item {
	return sched.Item{
		ID: id, Lane: lane, Operation: spec.Operation, Seq: seq, Created: created,
		Deadline: spec.Deadline, Cost: co.cfg.declaredCost(spec),
		Bytes: int64(spec.Content.PayloadBytes()), Scheduling: spec.Scheduling,
		Resources: spec.Resources,
	}
}

// boundsNow returns a job's concurrency keys with their current limits, which the most recently
// accepted job of each key sets.
func boundsNow(t *engine.Tenant, keys []cell.ConcurrencyKey) []cell.ConcurrencyKey {
	cloned := false
	for i := range keys {
		bound, _, ok := t.Concurrency(keys[i].Key)
		if !ok || bound == keys[i].Max {
			continue
		}
		if !cloned {
			keys, cloned = slices.Clone(keys), true
		}
		keys[i].Max = bound
	}
	return keys
}

// bind gives the scheduler the concurrency key limits of a delayed job, which it does not hold yet.
func (co *core) bind(tenant cell.TenantID, keys []cell.ConcurrencyKey, seq uint64) {
	for _, k := range keys {
		co.sched.Bound(tenant, k, seq)
	}
}

// add queues a job in the scheduler and wakes its tenant's own workers. No other code may call
// [sched.Scheduler.Add].
func (co *core) add(it sched.Item) (bool, error) {
	co.privatePolls.wake(it.Lane.Tenant)
	return co.sched.Add(it)
}

// mustAdd queues a job in the scheduler, and returns false if its id is already queued. Adding
// cannot fail for a tenant whose policy the scheduler accepted.
func (co *core) mustAdd(it sched.Item) bool {
	added, err := co.add(it)
	if err != nil {
		panic("leader: " + err.Error())
	}
	if added {
		co.measureReady(&it)
	}
	return added
}

// addFound queues a job that became ready under another leader or in another cell.
func (co *core) addFound(j *engine.Job) error {
	_, err := co.add(co.itemOf(j))
	co.sched.Backdate(j.ID, readySince(j), cell.WaitUnknown)
	return err
}

// syncKeyLimits gives the scheduler the state's limits for the concurrency keys of a job. They can
// differ while the scheduler knows a key only from the lease of a cancelled job.
func (co *core) syncKeyLimits(j *engine.Job) {
	for _, k := range j.Spec.Keys {
		if limit, _, ok := j.Lane.Tenant.Concurrency(k.Key); ok {
			co.sched.Rebound(j.Lane.ID.Tenant, k.Key, limit)
		}
	}
}

// keyLeases returns a concurrency key's number of leases and its limit.
func (co *core) keyLeases(t *engine.Tenant, key string) (held, bound int64) {
	bound, _, _ = t.Concurrency(key)
	return co.sched.Query().KeyHeld(t.Policy.Tenant, key), bound
}
