package fairness

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/sched/tree"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// simulation drives a scheduler on a virtual clock. It keeps its own accounts of arrivals, grants
// and completions, and checks the scheduler against them.
type simulation struct {
	clock

	tb    tester
	cfg   sched.Config
	s     *sched.Scheduler
	rng   *rand.Rand
	pools []*pool
	books map[cell.TenantID]*account
	orgs  map[cell.OrganizationID]*limit
	seq   uint64
	jobs  map[cell.JobID]*job
	waits map[cell.JobID]*job // the waiting jobs
	runs  map[cell.JobID]*run // running jobs
	past  []*run              // finished jobs
	woken cell.Instant
	stop  time.Duration // the time that a preempted job takes to stop
	// granted is called with each grant, and check whenever nothing more can be granted.
	granted func(*run)
	check   func()
	// revoking is called with the jobs to preempt and the number that are already stopping.
	revoking func(named []*run, stopping int64)
	// learnCosts enables cost learning.
	learnCosts bool
	loops      int
}

// pool is a set of workers with the same offer and an optional group.
type pool struct {
	offer   sched.OfferID
	ops     []cell.Operation
	group   cell.WorkerGroup
	classes [2]bool
	slots   int
	busy    int
}

// account is the model's state of a tenant.
type account struct {
	policy tenancy.TenantPolicy
	held   int64
	keys   map[string]int64
	starts []cell.Instant
	limit  *limit // its own; its organization's is shared
	org    *limit
}

// limit models a compute limit in floating point. No further job may start before tag.
type limit struct {
	rate cell.Rate
	tag  float64 // nanoseconds
}

func newLimit(rate cell.Rate) *limit { return &limit{rate: rate, tag: math.Inf(-1)} }

func (l *limit) charge(now cell.Instant, burst time.Duration, cost cell.Cost) {
	if l == nil || l.rate == 0 {
		return
	}
	if cost > 0 {
		l.tag = max(l.tag, float64(now.Add(-burst)-epoch))
	}
	l.tag += float64(cost) * 1e9 / float64(l.rate)
}

// blocks reports whether the limit blocks jobs, with a tolerance of a microsecond.
func (l *limit) blocks(now cell.Instant) (surely, perhaps bool) {
	if l == nil || l.rate == 0 {
		return false, false
	}
	ahead := l.tag - float64(now-epoch)
	return ahead > 1000, ahead > -1000
}

type job struct {
	sched.Item
	run  time.Duration // its run time, which is also its cost
	done func(*run)    // called when it finishes
}

// run is an attempt.
type run struct {
	job     *job
	tier    tree.Tier
	pool    *pool
	charged cell.Cost
	at, end cell.Instant
	ready   cell.Instant // when its wait began
	// stopping is set once the job is preempted.
	stopping, over bool
}

func newSimulation(tb tester, cfg sched.Config, seed uint64) *simulation {
	tb.Helper()
	s, err := sched.New(cfg, epoch)
	if err != nil {
		tb.Fatalf("%v", err)
	}
	return &simulation{
		now: epoch, tb: tb, cfg: cfg, s: s, rng: rand.New(rand.NewPCG(seed, 3)),
		books: map[cell.TenantID]*account{}, orgs: map[cell.OrganizationID]*limit{},
		jobs: map[cell.JobID]*job{}, waits: map[cell.JobID]*job{}, runs: map[cell.JobID]*run{},
	}
}

// quickConfig configures a scheduler for jobs of milliseconds, with immediate lending.
func quickConfig() sched.Config {
	cfg := sched.DefaultConfig()
	cfg.Quantum, cfg.CostDefault = 1000, 1000
	for i := range cfg.Bulkheads {
		cfg.Bulkheads[i] = sched.Bulkhead{
			NominalParts: 1, LendablePercent: 100, BorrowMaxPercent: 100,
			Burst: 50 * time.Millisecond,
		}
	}
	return cfg
}

// pool adds workers that offer these operations.
func (w *simulation) pool(slots int, ops ...cell.Operation) *pool {
	return w.groupPool(0, slots, ops...)
}

// groupPool is like pool, for the workers of a group.
func (w *simulation) groupPool(group cell.WorkerGroup, slots int, ops ...cell.Operation) *pool {
	slices.Sort(ops)
	offer, err := w.s.Open(ops, group)
	if err != nil {
		w.tb.Fatalf("%v", err)
	}
	p := &pool{offer: offer, ops: ops, group: group, classes: [2]bool{true, true}, slots: slots}
	w.pools = append(w.pools, p)
	w.s.Resize(w.slots(), w.slots())
	return p
}

func (w *simulation) slots() int64 {
	n := 0
	for _, p := range w.pools {
		n += p.slots
	}
	return int64(n)
}

func (w *simulation) organization(p tenancy.OrganizationPolicy) {
	p.Epoch = max(p.Epoch, 1)
	if err := w.s.SetOrganization(p); err != nil {
		w.tb.Fatalf("%+v: %v", p, err)
	}
	w.known(p)
}

func (w *simulation) known(p tenancy.OrganizationPolicy) {
	if l := w.orgs[p.Organization]; l != nil {
		l.setRate(w.now, p.Limit)
		return
	}
	w.orgs[p.Organization] = newLimit(p.Limit)
}

// setRate changes the rate. The remaining debt is repaid at the new rate, or dropped if there is
// none.
func (l *limit) setRate(now cell.Instant, rate cell.Rate) {
	if l.rate == rate {
		return
	}
	if l.rate == 0 || rate == 0 {
		l.tag = math.Inf(-1)
	}
	if ahead := l.tag - float64(now-epoch); ahead > 0 {
		l.tag = float64(now-epoch) + ahead*float64(l.rate)/float64(rate)
	}
	l.rate = rate
}

func (w *simulation) tenant(p tenancy.TenantPolicy) {
	p.Epoch = max(p.Epoch, 1)
	if err := w.s.SetTenant(p); err != nil {
		w.tb.Fatalf("%+v: %v", p, err)
	}
	w.recordPolicy(p)
}

// recordPolicy records a policy that the scheduler has accepted.
func (w *simulation) recordPolicy(p tenancy.TenantPolicy) {
	if a := w.books[p.Tenant]; a != nil {
		// A start rate limit remembers only as many starts as it allows.
		a.starts = a.starts[max(0, len(a.starts)-int(a.policy.Starts.Jobs)):]
		a.policy, a.org = p, w.orgs[p.Organization]
		a.limit.setRate(w.now, p.Limit)
		return
	}
	w.books[p.Tenant] = &account{
		policy: p, keys: map[string]int64{}, limit: newLimit(p.Limit), org: w.orgs[p.Organization],
	}
}

// add queues a job with a declared cost and an actual run time.
func (w *simulation) add(j *job) {
	w.seq++
	j.Seq, j.Created = w.seq, w.now
	binary.BigEndian.PutUint64(j.ID[8:], w.seq)
	if j.Operation == "" {
		j.Operation = "op"
	}
	w.jobs[j.ID] = j
	w.wait(j)
}

func (w *simulation) wait(j *job) {
	if added, err := w.s.Add(j.Item); !added || err != nil {
		w.tb.Fatalf("%v was not added: %v", j.ID, err)
	}
	w.waits[j.ID] = j
}

// runFor advances the simulation.
func (w *simulation) runFor(d time.Duration) {
	until := w.now.Add(d)
	w.turn()
	for {
		next, ok := w.due()
		if w.woken != 0 && (!ok || w.woken < next) {
			next, ok = w.woken, true
		}
		if !ok || next > until {
			w.pass(until)
			return
		}
		w.pass(next)
		w.step()
		w.turn()
	}
}

// pass advances the clock, and reports idle slot time to the scheduler.
func (w *simulation) pass(to cell.Instant) {
	if to <= w.now {
		return
	}
	if !w.s.Query().Starved() {
		if free := w.slots() - int64(len(w.runs)); free > 0 {
			w.s.Idle(free * to.Sub(w.now).Microseconds())
		}
	}
	w.now = to
	w.s.Advance(to)
}

// turn runs the scheduler's timers and grants all runnable jobs.
func (w *simulation) turn() {
	for _, o := range w.s.Overruns(w.now, 1000) {
		r := w.runs[o.Job]
		if r == nil || o.Total <= r.charged {
			w.tb.Fatalf("an overrun of %v to %d, of a job that is charged %v", o.Job, o.Total, r)
		}
		w.charge(r, o.Total)
	}
	w.revoke(w.s.Preempt(w.now, 1000))
	for w.grantOne() {
	}
	if w.check != nil {
		w.check()
	}
	before := w.woken
	w.woken = w.s.Wake(w.now)
	if w.woken != 0 && w.woken <= w.now {
		w.loops++
		if w.loops > 1000 || w.woken != before && w.loops > 2000 {
			w.tb.Fatalf("at %v the scheduler asks to wake at %v, and never becomes idle",
				w.now.Sub(epoch), w.woken.Sub(epoch))
		}
		w.woken = w.now + 1
		return
	}
	w.loops = 0
}

// grantOne grants the next job to a free slot, and reports whether it could.
func (w *simulation) grantOne() bool {
	for _, i := range w.rng.Perm(len(w.pools)) {
		p := w.pools[i]
		if p.busy >= p.slots {
			continue
		}
		if g, ok := w.s.Next(sched.Ask{Now: w.now, Offer: p.offer, Classes: p.classes}); ok {
			w.begin(p, g)
			return true
		}
	}
	return false
}

func (w *simulation) begin(p *pool, g sched.Grant) {
	j := w.waits[g.Item.ID]
	if j == nil || !w.serves(p, j) || !p.classes[j.Lane.Class.Index()] {
		w.tb.Fatalf("granted %+v, which does not wait for %v of group %d", g.Item, p.ops, p.group)
	}
	delete(w.waits, j.ID)
	r := &run{job: j, tier: g.Tier, pool: p, at: w.now, ready: j.Created}
	w.charge(r, g.Cost)
	w.runs[j.ID] = r
	p.busy++
	w.count(r, 1)
	if w.granted != nil {
		w.granted(r)
	}
	w.at(w.now.Add(j.run), rankEnd, func() { w.end(r) })
}

// serves reports whether a pool offers a job's operation and is in its tenant's shuffle shard.
// Ungrouped pools serve the tenants without a shard.
func (w *simulation) serves(p *pool, j *job) bool {
	shuffleShard := w.books[j.Lane.Tenant].policy.Groups
	if p.group == 0 {
		return shuffleShard == 0 && slices.Contains(p.ops, j.Operation)
	}
	return shuffleShard&(1<<(p.group-1)) != 0 && slices.Contains(p.ops, j.Operation)
}

// charge sets an attempt's total charge.
func (w *simulation) charge(r *run, total cell.Cost) {
	a, i := w.books[r.job.Lane.Tenant], r.job.Lane.Class.Index()
	for _, l := range []*limit{a.limit, a.org} {
		l.charge(w.now, w.cfg.Bulkheads[i].Burst, total-r.charged)
	}
	r.charged = total
}

// count updates the tenant's running counts and checks their limits.
func (w *simulation) count(r *run, by int64) {
	a := w.books[r.job.Lane.Tenant]
	a.held += by
	if by > 0 {
		a.starts = append(a.starts, w.now)
		if most := a.policy.RunningMax; most > 0 && a.held > most {
			w.tb.Fatalf("%s holds %d, of at most %d", a.policy.Tenant, a.held, most)
		}
		if s := a.policy.Starts; s.Jobs > 0 && int64(len(a.starts)) > s.Jobs {
			if first := a.starts[int64(len(a.starts))-1-s.Jobs]; w.now.Sub(first) < s.Per {
				w.tb.Fatalf("%s starts %d jobs in %v, of at most %d in %v",
					a.policy.Tenant, s.Jobs+1, w.now.Sub(first), s.Jobs, s.Per)
			}
		}
	}
	for _, k := range r.job.Keys {
		a.keys[k.Key] += by
		if by > 0 && a.keys[k.Key] > k.Max {
			w.tb.Fatalf("%s holds %d with the key %s, of at most %d",
				a.policy.Tenant, a.keys[k.Key], k.Key, k.Max)
		}
	}
}

// end settles an attempt's cost and frees its slot.
func (w *simulation) end(r *run) {
	if r.over {
		return
	}
	w.finish(r)
	delete(w.jobs, r.job.ID)
	if r.job.done != nil {
		r.job.done(r)
	}
}

func (w *simulation) finish(r *run) {
	r.over, r.end = true, w.now
	w.charge(r, cell.Cost(r.end.Sub(r.at).Microseconds()))
	w.s.Settle(r.job.ID, r.charged)
	if w.learnCosts {
		w.s.Observe(r.job.Lane.Tenant, r.job.Operation, r.charged)
	}
	if !w.s.Drop(r.job.ID) || w.s.Drop(r.job.ID) {
		w.tb.Fatalf("Drop(%v) must succeed exactly once", r.job.ID)
	}
	delete(w.runs, r.job.ID)
	w.past = append(w.past, r)
	r.pool.busy--
	w.count(r, -1)
}

// revoke preempts jobs. They stop and return to their places in the queue.
func (w *simulation) revoke(ids []cell.JobID) {
	stopping := int64(0)
	for _, r := range w.runs { // order-free: a count
		if r.stopping {
			stopping++
		}
	}
	var named []*run
	for _, id := range ids {
		r := w.runs[id]
		if r == nil || !r.job.Preemptible || r.stopping {
			w.tb.Fatalf("%v was preempted, but is not preemptible or is already stopping", id)
		}
		r.stopping = true
		named = append(named, r)
		w.at(w.now.Add(w.stop), rankEnd, func() {
			if !r.over {
				w.finish(r)
				w.wait(r.job)
			}
		})
	}
	if w.revoking != nil {
		w.revoking(named, stopping)
	}
}

// held checks the scheduler's running counts against the model.
func (w *simulation) held() error {
	var used [2]int64
	for _, r := range w.runs { // order-free: a sum
		used[r.job.Lane.Class.Index()]++
	}
	for i, c := range cell.Classes() {
		if u := w.s.Query().Use(c); u.Used != used[i] || u.Nominal != w.nominal(i) {
			return fmt.Errorf("%v holds %d of its own %d, and %d run of %d",
				c, u.Used, u.Nominal, used[i], w.nominal(i))
		}
	}
	for id, a := range w.books { // order-free: each for itself
		if n := w.s.Query().LeaseCount(id); n != a.held {
			return fmt.Errorf("%s holds %d, and %d run", id, n, a.held)
		}
		for key, held := range a.keys { // order-free: each for itself
			if n := w.s.Query().KeyHeld(id, key); n != held {
				return fmt.Errorf("%s holds %d with the key %s, and %d run", id, n, key, held)
			}
		}
	}
	if w.s.Len() != len(w.waits) {
		return fmt.Errorf("%d wait, of %d", w.s.Len(), len(w.waits))
	}
	return nil
}

// nominal returns a class's own slots: at least one, by largest remainder, with ties going to the
// first class.
func (w *simulation) nominal(i int) int64 {
	n, b := w.slots(), w.cfg.Bulkheads
	if n < 2 {
		return n // a single slot belongs to both
	}
	parts := b[0].NominalParts + b[1].NominalParts
	first := (2*n*b[0].NominalParts + parts) / (2 * parts) // rounded, halves up
	first = min(max(first, 1), n-1)
	if i == 0 {
		return first
	}
	return n - first
}

// served returns the slot time of the matching jobs between two times.
func (w *simulation) served(from, to cell.Instant, match func(*run) bool) time.Duration {
	var sum time.Duration
	add := func(r *run) {
		if match(r) {
			end := r.end
			if !r.over {
				end = w.now
			}
			sum += max(0, min(end, to).Sub(max(r.at, from)))
		}
	}
	for _, r := range w.past {
		add(r)
	}
	for _, r := range w.runs { // order-free: a sum
		add(r)
	}
	return sum
}

func of(tenants ...cell.TenantID) func(*run) bool {
	return func(r *run) bool { return slices.Contains(tenants, r.job.Lane.Tenant) }
}
