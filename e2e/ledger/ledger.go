package ledger

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

// Conditions describe how far the users' measurements can be trusted.
type Conditions struct {
	Seed uint64
	// Grace is the longest time that news takes to reach a worker or a gateway while nothing is
	// disturbed.
	Grace time.Duration
	// Skew is the largest difference between a server's clock and the users'.
	Skew time.Duration
	// Timed enables the promises that something happens within a given time. They need simulated
	// time or an idle machine.
	Timed bool
	// RealTime is set if the cluster shares a machine's CPU with unknown programs, so that a lease
	// can expire although the users broke nothing.
	RealTime bool
	// SmallCell names the cell whose disk the users can fill, if there is one.
	SmallCell string
}

// History is the record of one run.
type History struct {
	Conditions
	Jobs         map[string]*Job
	Tenants      map[string]*Tenant
	Schedules    map[string]*Schedule
	Budgets      []Budget
	Batches      []Batch
	Moves        []Move
	Disturbances []Disturbance
	Reports      []Report
	Probes       []Probe
	Shifts       []Shift
	// Strays are the runs whose payload no user submitted.
	Strays []Run
	// Stalled is the time for which a busy machine did not run the users.
	Stalled time.Duration
	// Events counts what happened, by kind.
	Events map[string]int
}

// NewHistory returns an empty history.
func NewHistory(c Conditions) *History {
	return &History{
		Conditions: c, Jobs: map[string]*Job{}, Tenants: map[string]*Tenant{},
		Schedules: map[string]*Schedule{}, Events: map[string]int{},
	}
}

// A Ledger lets concurrent users write one history.
type Ledger struct {
	start time.Time

	mu      sync.Mutex
	history *History
}

// New returns a ledger whose time begins now.
func New(c Conditions) *Ledger { return &Ledger{start: time.Now(), history: NewHistory(c)} }

// Now returns the time since the ledger began.
func (l *Ledger) Now() time.Duration { return time.Since(l.start) }

// At converts a wall-clock time.
func (l *Ledger) At(t time.Time) time.Duration { return t.Sub(l.start) }

// Update calls change with exclusive access to the history. It must not wait.
func (l *Ledger) Update(change func(*History)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change(l.history)
}

// UpdateJob is Update for one job, which must exist.
func (l *Ledger) UpdateJob(name string, change func(*Job)) {
	l.Update(func(h *History) { change(h.Jobs[name]) })
}

// Count notes that an event of a kind has happened.
func (l *Ledger) Count(event string) { l.Update(func(h *History) { h.Events[event]++ }) }

// Close returns the history, with each job's records in order. All users must have stopped.
func (l *Ledger) Close() *History {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, j := range l.history.Jobs {
		slices.SortStableFunc(j.Runs, func(a, b Run) int { return cmp.Compare(a.Begin, b.Begin) })
		slices.SortStableFunc(j.Views, func(a, b View) int { return cmp.Compare(a.End, b.End) })
	}
	return l.history
}

func sortedValues[V any](m map[string]V) []V {
	values := make([]V, 0, len(m))
	for _, key := range slices.Sorted(maps.Keys(m)) {
		values = append(values, m[key])
	}
	return values
}
