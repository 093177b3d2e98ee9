package change

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Fault is how a worker differs from the others that run the same jobs.
type Fault uint8

// The faults.
const (
	Healthy Fault = iota
	Failing
	Slow
	Stuck // it holds jobs and finishes none
)

// String returns the fault's name in the API, which is empty for a healthy worker.
func (f Fault) String() string { return [...]string{"", "failing", "slow", "stuck"}[f] }

// A worker that has always been slow is just a smaller machine once the cell has kept up with it for
// smallAfter. That is before its alert would fire.
const smallAfter = 90 * time.Second

// activityMinutes is the period of a worker's Activity.
const activityMinutes = 5

// WorkerID identifies one of the cell's own workers. Several sessions may have the same name.
type WorkerID struct{ Session, Name string }

// WorkerSample is a worker at one moment.
type WorkerSample struct {
	Gone    bool // it has exited or fallen silent
	Slowed  bool // it has been proven to fail, and now gets too few jobs for a comparison
	Running int64
	// Jobs has some of the running jobs. Those younger than two seconds need no names.
	Jobs []RunningJob
	// Offer identifies the operations that it offers.
	Offer uint64
}

// RunningJob is a job in a worker's slot.
type RunningJob struct {
	Tenant    cell.TenantID
	Operation cell.Operation
	For       time.Duration
}

// Activity counts a worker's attempts of the last five minutes.
type Activity struct {
	Succeeded, Failed int64
	Ran               time.Duration // in total
	Fault             Fault
}

type minuteCounts struct {
	succeeded, failed int32
	seconds           float32
}

// worker is the record of a worker's session.
type worker struct {
	Record

	id    WorkerID
	pairs pairs
	// tenants has a bit for each tenant that has lately been compared with another tenant's job.
	tenants uint64

	minutes [activityMinutes]minuteCounts
	minute  int64 // the number of the newest

	streak streak
	// tolerated counts the seconds for which it was slow at its own usual speed, without a backlog.
	tolerated float32

	fault       Fault
	since, gone cell.Instant
}

func minuteOf(now cell.Instant) int64 { return int64(now / cell.Instant(time.Minute)) }

func (w *worker) count(now cell.Instant, ran time.Duration, failed bool) {
	w.arrive(1)
	w.end(ran, failed)

	for w.minute = max(w.minute, minuteOf(now)-activityMinutes); w.minute < minuteOf(now); {
		w.minute++
		w.minutes[w.minute%activityMinutes] = minuteCounts{}
	}
	m := &w.minutes[w.minute%activityMinutes]
	m.seconds += float32(ran.Seconds())
	if failed {
		m.failed++
	} else {
		m.succeeded++
	}
}

func (w *worker) activity(now cell.Instant) Activity {
	a := Activity{Fault: w.fault}
	for n := max(0, minuteOf(now)-activityMinutes+1); n <= w.minute; n++ {
		m := &w.minutes[n%activityMinutes]
		a.Succeeded += int64(m.succeeded)
		a.Failed += int64(m.failed)
		a.Ran += time.Duration(float64(m.seconds) * float64(time.Second))
	}
	return a
}

// small follows a slow worker for a round, and reports whether it is a smaller machine that runs at
// its usual speed.
func (w *worker) small(r *round, c *Comparison) bool {
	if c.rose(Run) {
		return false
	}

	if w.fault == Slow && !r.last.Total.Changed.Has(Waiting) {
		w.tolerated += r.interval.seconds
	}
	return w.tolerated >= float32(smallAfter.Seconds())
}

// judge returns the fault that the worker's pairs show. A fault ends later than it begins, so that it
// does not come and go.
func (w *worker) judge(c *Comparison) Fault {
	deviations, factor := float32(3), float64(smallFactor)
	if c.rose(Run) {
		factor = slowFactor
	}
	switch w.fault {
	case Failing:
		deviations /= 2
	case Slow:
		factor *= 2.0 / 3
	case Healthy, Stuck:
	}

	switch {
	case c.Now[Failed] > failedMin && w.pairs.failing(deviations):
		return Failing
	case w.pairs.slower(factor):
		return Slow
	}
	return Healthy
}
