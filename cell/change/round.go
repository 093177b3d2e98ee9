package change

import (
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	// A cell is stalled if no attempt has ended for stallMin, in which stallJobs usually do.
	stallMin, stallJobs = 3 * time.Second, 12
	// Failures are shared if they have risen for several tenants, to failingMin of all attempts.
	failingMin = 0.2
	// largeMin is the part of the slots from which a subject may be the cause of a backlog.
	largeMin = 0.25
	// Trouble that widespreadMin tenants have counts with sufferingWeight for each.
	widespreadMin, sufferingWeight = 3, 0.2
)

// round is the state of the round in progress.
type round struct {
	now      cell.Instant
	interval interval
	last     *Report

	ranking                    ranking
	all                        operationSums
	running, failing, troubled int // tenants
}

// Report is the result of a round.
type Report struct {
	// Rows has up to RowsMax subjects of each kind, the largest change first. Omitted counts the
	// further ones that have changed.
	Rows    []Row
	Omitted [KindCount]int64
	// Groups summarizes the workers that have changed in the same way.
	Groups []Group

	Total                   Comparison
	TotalSize               float32
	Capacity, UsualCapacity float32 // the slots of the live workers

	// Workers is sorted by the slots that they hold.
	Workers []WorkerFault
	// SmallHeld counts the running jobs of the workers that have always been slow.
	SmallHeld int64
	// Stalled is set if several tenants' jobs run, and none ends. Failing is set if many attempts of
	// several tenants fail.
	Stalled, Failing bool

	widespread bool // the jobs of at least widespreadMin tenants fail or are slow
	strained   bool // an operation has become slower or fails more
	failing    map[cell.Operation]bool
}

// Begin begins a round.
func (t *Table) Begin(now cell.Instant, elapsed time.Duration) {
	t.round = round{now: now, interval: intervalOf(elapsed), last: t.Report()}
	t.workers.visit = workerVisit{}
	for _, o := range t.operations { // order-free: entries are independent
		o.sums = operationSums{}
	}
}

// Running counts a job in a slot, which stands for weight jobs.
func (t *Table) Running(
	tenant cell.TenantID, op cell.Operation, w WorkerID, soFar time.Duration, weight float64,
) {
	add := func(s *operationSums) {
		s.running += weight
		s.logs += weight * math.Log1p(soFar.Seconds())
	}

	add(&t.round.all)
	if o := t.operation(op, tenant, operationsMax); o != nil {
		add(&o.sums)
	}
	t.worker(w) // it may never end an attempt
}

// Waiting counts a lane's ready jobs of an operation.
func (t *Table) Waiting(tenant cell.TenantID, op cell.Operation, jobs int64) {
	if jobs == 0 {
		return
	}
	if o := t.operation(op, tenant, submittedMax); o != nil {
		o.sums.waiting += float64(jobs)
	}
}

// Unoffered notes that jobs of an operation wait, and no worker offers it.
func (t *Table) Unoffered(op cell.Operation) {
	if o := t.operations[op]; o != nil {
		o.sums.unoffered = true
	}
}

// Tenant ends the round for a tenant.
func (t *Table) Tenant(id cell.TenantID, r *Record, s Sample) {
	c := r.observe(t.round.interval, s, t.round.suspects(r, s))

	// If many tenants have the same trouble, those whose arrivals are as usual merely suffer from it.
	weight := float32(1)
	if c.rose(Run) || c.rose(Failed) {
		t.round.troubled++
		if t.round.last.widespread && !c.Changed.Has(Arrivals) {
			weight = sufferingWeight
		}
	}

	row := Row{Kind: Tenant, Name: string(id), Comparison: c, Probation: s.Probation}
	row.dismissMix(&t.round.last.Total)
	t.round.rank(row, weight)

	t.round.all.waiting += s.Waiting
	if s.Slots > 0 {
		t.round.running++
	}
	if c.rose(Failed) {
		t.round.failing++
	}
}

// suspects reports whether a subject may be causing trouble for others. It may hold the slots that
// their jobs wait for or, if it is new, overload something that they share.
func (r *round) suspects(subject *Record, s Sample) bool {
	crowds := r.last.Total.Changed.Has(Waiting) && s.Slots >= largeMin*float64(r.last.Capacity)
	return crowds || (subject.appeared && r.last.strained)
}

func (r *round) rank(row Row, weight float32) {
	row.Size = weight * row.size(&r.last.Total, r.last.Capacity)
	if row.known() {
		row.Size++
	}
	r.ranking.add(&row)
}

// Finish ends the round, in which the live workers had the given slots.
func (t *Table) Finish(slots int64) {
	r := &t.round
	report := &Report{widespread: r.troubled >= widespreadMin, failing: map[cell.Operation]bool{}}
	t.finishTotal(report, slots)

	for name, o := range t.operations { // order-free: ranked
		c := o.observe(r.interval, o.sums.sample(), r.suspects(&o.Record, o.sums.sample()))
		o.fade(r.interval)
		if o.idle() {
			delete(t.operations, name)
			continue
		}

		r.rank(Row{Kind: Operation, Name: string(name), Comparison: c, Unoffered: o.sums.unoffered}, 1)
		report.strained = report.strained || (o.learned > 0 && (c.rose(Run) || c.rose(Failed)))
		if c.rose(Failed) {
			report.failing[name] = true
		}
	}

	report.Workers, report.SmallHeld = t.workers.finish(r), t.workers.visit.smallHeld
	report.Rows, report.Omitted = r.ranking.result()
	report.Groups = t.workers.visit.census.groups()
	for _, g := range report.Groups {
		report.Omitted[Worker] = max(0, report.Omitted[Worker]-int64(g.Workers))
	}
	t.report = report
}

func (t *Table) finishTotal(report *Report, slots int64) {
	r := &t.round
	sample := r.all.sample()

	if sample.Slots == 0 || t.ended == 0 {
		t.ended = r.now
	}

	// The time before the first job is no part of the past.
	if t.began == 0 && (t.total.recent != counts{} || sample != Sample{}) {
		t.began = r.now
	}
	if t.began != 0 {
		t.total.observe(r.interval, sample, false)
	}
	learning := t.began == 0 || r.now.Sub(t.began) < learnTime
	t.capacity.observe(r.interval, float32(slots), learning)

	total := t.total.Compare()
	report.Total, report.TotalSize = total, total.size(&total, float32(slots))
	report.Capacity, report.UsualCapacity = t.capacity.now, t.capacity.usual
	if learning {
		report.UsualCapacity = Unknown
	}
	if t.capacity.fell() {
		report.TotalSize += 1 - t.capacity.now/t.capacity.usual
	}

	silence := r.now.Sub(t.ended)
	missed := float32(silence.Seconds()) * total.Usual[Arrivals]
	report.Stalled = r.running > 1 && silence >= stallMin && missed >= stallJobs
	report.Failing = r.failing > 1 && total.rose(Failed) && total.Now[Failed] >= failingMin &&
		total.Usual[Failed] != Unknown
}

// Fails reports whether more of an operation's attempts fail than usual.
func (r *Report) Fails(op cell.Operation) bool { return r.failing[op] }

// CapacityFell reports whether the workers have clearly fewer slots than usual.
func (r *Report) CapacityFell() bool {
	return (&capacity{now: r.Capacity, usual: r.UsualCapacity}).fell()
}
