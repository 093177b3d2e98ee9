package change

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// newAfter is how long a cell must have had jobs before a further subject counts as new. Until
// then, the subject's past is unknown.
const newAfter = 30 * time.Second

// Table holds the records of a cell's operations and workers. The caller holds those of the tenants.
//
// A round calls Begin, then Running, Waiting and Tenant for its samples, then Workers until that
// returns false, and then Finish. Events may occur in between. The zero value is empty.
type Table struct {
	total      Record
	capacity   capacity
	operations map[cell.Operation]*operation
	workers    workers

	began  cell.Instant // the first round with a job
	ended  cell.Instant // when an attempt last ended, or none was running
	round  round
	report *Report
}

// Attempt is an attempt that has run to its end, or was lost with its worker.
type Attempt struct {
	Tenant    cell.TenantID
	Operation cell.Operation
	// Worker is empty for a tenant's own worker, which counts only for that tenant.
	Worker       WorkerID
	Ran          time.Duration
	Failed, Lost bool
}

func (t *Table) newRecord() Record {
	return Record{appeared: t.began != 0 && t.round.now.Sub(t.began) >= newAfter}
}

// NewTenant returns the record of a tenant that has not had one.
func (t *Table) NewTenant() *Record { return new(t.newRecord()) }

// Submitted counts a tenant's submissions, accepted or not. op may be empty.
func (t *Table) Submitted(tenant *Record, id cell.TenantID, op cell.Operation, jobs int64) {
	tenant.arrive(jobs)
	t.total.arrive(jobs)
	if o := t.operation(op, id, submittedMax); o != nil {
		o.arrive(jobs)
	}
}

// Ended counts an attempt.
func (t *Table) Ended(now cell.Instant, tenant *Record, a *Attempt) {
	failed := a.Failed || a.Lost
	tenant.end(a.Ran, failed)
	if a.Worker.Session == "" {
		return
	}

	t.total.end(a.Ran, failed)
	t.ended = now
	if o := t.operation(a.Operation, a.Tenant, operationsMax); o != nil {
		o.end(a.Ran, failed)
		if !failed {
			o.succeed(a.Ran)
		}
	}
	if w := t.worker(a.Worker); w != nil {
		t.workers.ended(now, w, a)
	}
}

// Recall learns an operation's usual run time from a job that succeeded before the table began.
func (t *Table) Recall(id cell.TenantID, op cell.Operation, ran time.Duration) {
	if o := t.operation(op, id, operationsMax); o != nil {
		o.recall(ran)
		o.succeed(ran)
	}
}

// HasSucceeded reports whether a job of an operation is known to have succeeded.
func (t *Table) HasSucceeded(op cell.Operation) bool {
	o := t.operations[op]
	return o != nil && o.longest > 0
}

// Forget removes a deleted tenant's name, and the operations that only it has used.
func (t *Table) Forget(id cell.TenantID) {
	private := func(name string) bool {
		o := t.operations[cell.Operation(name)]
		return o != nil && o.only == id
	}
	named := func(r Row) bool {
		return (r.Kind == Tenant && r.Name == string(id)) ||
			(r.Kind == Operation && private(r.Name))
	}

	t.round.ranking.remove(named)
	t.report = new(*t.Report()) // readers may hold the old one
	t.report.Rows = slices.DeleteFunc(slices.Clone(t.report.Rows), named)
	for name := range t.operations { // order-free: entries are independent
		if private(string(name)) {
			delete(t.operations, name)
		}
	}
}

// Report returns the result of the last round. It is never modified.
func (t *Table) Report() *Report {
	if t.report == nil {
		return &Report{Total: t.total.Compare(), Capacity: Unknown, UsualCapacity: Unknown}
	}
	return t.report
}

// capacity follows the slots of a cell's workers.
type capacity struct{ now, usual, lowFor float32 }

// observe lets the usual slots follow the present ones, unless those have fallen.
func (c *capacity) observe(i interval, slots float32, learning bool) {
	c.now = slots
	switch {
	case learning, c.lowFor > float32(holdMax.Seconds()):
		c.usual, c.lowFor = slots, 0
	case c.fell():
		c.lowFor += i.seconds
	default:
		c.lowFor = 0
		c.usual += (slots - c.usual) * (1 - i.keepRare)
	}
}

func (c *capacity) fell() bool { return c.now < 0.95*c.usual }
