package measure

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
)

// This file describes a lane's load to the rule for blame, separately for each pool. Suppose that a
// tenant's mail runs on 16 slots and its reports on 4. Taken together, its late reports would seem
// to be slow mail that has lost 12 slots.

// poolLoad holds the statistics of a lane's jobs in one pool.
type poolLoad struct {
	next *poolLoad // of another pool; most lanes have none

	cause.Load

	run       float32 // seconds that the attempts take, a moving average
	used      float32 // slots, a moving average
	finishes  float32 // the attempts that ended within about useSpan
	throttles float32 // those of them that a provider rejected
	submitted float32 // since the last round
	fleet     float32 // the slots that the pool had before any present backlog
	waited    float32 // seconds, of the longest wait since the last round
	age       float32 // seconds, of the wait at the front, except that it falls slowly

	// operation is the tenant's number for one of the jobs' operations, or 0. It identifies the pool,
	// whose offers change with each deploy.
	operation uint8
}

func (t *tenant) operationOf(load *poolLoad) cell.Operation {
	if load.operation == 0 {
		return ""
	}
	return t.operations[load.operation-1]
}

// poolJobs is a lane's jobs in one pool at one moment.
type poolJobs struct {
	ready, running     int64
	slots              float64
	oldest, runningFor time.Duration
}

// poolOf returns the offers of an operation's pool, or 0 if no worker offers it.
func (c *Cell) poolOf(op cell.Operation) uint64 {
	offers := c.offersOf(op)
	if i := slices.IndexFunc(c.pools, func(p uint64) bool { return p&offers != 0 }); i >= 0 {
		return c.pools[i]
	}
	return min(offers, 1) // the cell has a single pool
}

// loadOf returns the load to which an operation's jobs belong. That is the lane's first one if the
// operation has no number, or has never had a worker.
func (c *Cell) loadOf(t *tenant, a *activity, op cell.Operation) *poolLoad {
	first := &a.load
	if first.operation == 0 {
		first.operation = t.shortNumber(op)
	}
	if first.next == nil && len(c.pools) < 2 {
		return first
	}

	pool := c.poolOf(op)
	for load := first; load != nil; load = load.next {
		if c.poolOf(t.operationOf(load)) == pool {
			return load
		}
	}

	number := t.shortNumber(op)
	if pool == 0 || number == 0 {
		return first
	}
	first.next = &poolLoad{operation: number, next: first.next}
	first.next.Inherited = first.Uncertain()
	return first.next
}

func (t *tenant) shortNumber(op cell.Operation) uint8 {
	return uint8(t.number(op)) //nolint:gosec // at most TenantOperationsMax
}

// collectLoads prepares a lane for the rule for blame. Its ledger belongs to the pool in which it
// has waited longest, whose load comes first. In any other pool, the lane is only a competitor.
func (r *Round) collectLoads(a *activity, data *laneData, s *LaneSample) {
	t, first := data.tenant, &a.load
	for _, op := range s.Operations {
		load := r.c.loadOf(t, a, op.Operation)
		load.waited = max(load.waited, float32(op.Waited.Seconds()))
	}
	for load := first.next; load != nil; load = load.next {
		if load.waited > first.waited {
			*first, *load = *load, *first
			first.next, load.next = load.next, first.next
		}
	}
	if len(s.Operations) == 1 && s.Operations[0].Operation == "" {
		first.next = nil // the lane has too many operations to tell them apart
	}

	data.load = first
	if first.next == nil {
		oldest := cmp.Or(s.Others.Parts.Total(), data.oldest)
		all := poolJobs{s.Ready, s.Running, data.slots, oldest, s.RunningFor}
		r.observeLoad(a, data, data, s, all)
		return
	}

	for load := first; load != nil; load = load.next {
		view := data
		if load != first {
			view = &laneData{tenant: t, claim: data.claim, load: load}
			data.elsewhere = append(data.elsewhere, view)
		}
		view.offers = r.c.offersOf(t.operationOf(load))
		r.observeLoad(a, view, data, s, r.jobsIn(a, view, s))
	}
}

// jobsIn returns the part of a lane's jobs that belongs to one of its loads.
func (r *Round) jobsIn(a *activity, view *laneData, s *LaneSample) (jobs poolJobs) {
	var sampled, total time.Duration
	for _, op := range s.Operations {
		if r.c.loadOf(view.tenant, a, op.Operation) != view.load {
			continue
		}

		jobs.ready = min(s.Ready, jobs.ready+op.Ready)
		jobs.running = min(s.Running, jobs.running+op.Leased)
		jobs.oldest = max(jobs.oldest, op.Waited)
		for _, j := range r.runningOf(view.tenant.id) {
			if j.Operation == op.Operation {
				sampled, total = sampled+1, total+j.For
			}
		}
	}

	jobs.slots, jobs.runningFor = float64(jobs.running), total/max(1, sampled)
	return jobs
}

// runningOf returns a tenant's part of the sample of running jobs.
func (r *Round) runningOf(id cell.TenantID) []RunningJob {
	if r.running == nil {
		r.running = map[cell.TenantID][]RunningJob{}
		for _, j := range r.cell.Running {
			r.running[j.Tenant] = append(r.running[j.Tenant], j)
		}
	}
	return r.running[id]
}

// observeLoad updates one of a lane's loads, and describes it in view.
func (r *Round) observeLoad(a *activity, view, data *laneData, s *LaneSample, jobs poolJobs) {
	// A retried job at the head of a backlog hides its age, and would make it look like a burst.
	const ageKept = 0.97

	load, age := view.load, jobs.oldest
	if a.overdue > 0 {
		age = max(age, duration(ageKept*load.age))
	}
	load.age = float32(age.Seconds())

	hasOthers := s.Others.Parts.Total() > 0
	if data.limited && !hasOthers {
		load.age = 0 // that is not the age of a backlog that builds up beside the limit
	}
	queued := data.backlog > 0 || (hasOthers && LimitOf(&s.Others.Parts) == cell.WaitUnknown)

	decay := float32(math.Exp(-r.elapsed / useSpan.Seconds()))
	load.used += (float32(jobs.slots) - load.used) * (1 - decay)
	load.finishes *= decay
	load.throttles *= decay

	sample := cause.Sample{
		Held:      jobs.slots,
		Limited:   data.limited && jobs.ready > 0 && !queued,
		Lowered:   a.limits.areLowered(),
		Ran:       duration(load.run),
		Throttled: min(1, float64(load.throttles/max(1, load.finishes))),
		Oldest:    age,
		Newest:    min(jobs.oldest, max(0, r.c.now.Sub(a.newest))),
		Ready:     float64(jobs.ready),
		Submitted: float64(load.submitted),
		// The jobs of a worker that has died only seem to be running.
		RunningFor: max(0, jobs.runningFor-r.cell.Quiet),
	}

	// Run times are taken more cautiously than for the demand for workers, because they may become
	// an accusation. A single long job, or a few among many that finish, say little about the rest.
	perFinish := duration(load.used * float32(useSpan.Seconds()) / max(load.finishes, idleSlots))
	if jobs.running == 1 && load.run > 0 {
		perFinish = 0
	}
	run := max(sample.Ran, min(perFinish, sample.RunningFor))
	if load.run == 0 && a.load.next != nil {
		// Other tenants' jobs in this pool say more than the lane's own in another.
		if timed := r.c.runTimes[data.tenant.operationOf(load)]; timed != nil {
			run = max(run, timed.run)
		}
	}
	sample.Run = cmp.Or(run, data.run)
	if queued {
		sample.Waiting = sample.Ready * sample.Run.Seconds()
	}

	load.Observe(r.interval(), &sample)
	load.submitted, load.waited = 0, 0
	view.fleet = float64(load.fleet)
	view.judged = cause.Lane{
		Sample: sample, Tenant: data.tenant.id, Load: load.Load, Used: float64(load.used),
		Offers: view.offers,
	}

	// Jobs whose kind of worker is gone join the only remaining pool, which has lost no slots.
	op, offered := data.tenant.operationOf(load), r.cell.Offered
	if len(r.pools) == 1 && op != "" && offered != 0 && r.c.offersOf(op)&offered == 0 {
		view.fleet = 0
		view.judged.Load.ForgetSlots()
	}
}

// learn lets one of a lane's loads get used to its pool, unless something is wrong there.
func (r *Round) learn(data *laneData) {
	p, load, judged := data.pool, data.load, &data.judged
	if op := data.tenant.operationOf(load); op != "" && r.c.poolOf(op) == 0 && !data.ownWorkers {
		return // those are other operations' workers
	}
	load.fleet = float32(r.followFleet(data))

	slowed := len(judged.Slow) > 0 && judged.Ready > 0
	delayed := judged.Trouble != cause.Unknown ||
		(data.inquiry != nil && data.inquiry.Cause.Row().Party != cause.Tenant)
	if p.calm && p.installed > 0 && !slowed && !delayed {
		load.Learn(r.interval(), &judged.Sample, min(p.lasting(), float64(load.fleet)))
	}
}

func duration(seconds float32) time.Duration {
	return time.Duration(float64(seconds) * float64(time.Second))
}

// recentJobs counts a lane's submissions, as [cause.Load.RecentJobs] does.
func (a *activity) recentJobs() (jobs float64) {
	for load := &a.load; load != nil; load = load.next {
		jobs += load.RecentJobs()
	}
	return jobs
}
