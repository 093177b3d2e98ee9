package localcluster

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// whaleTenant is the whale's index among the tenants.
const whaleTenant = 0

// The milestones of a run.
const (
	markFlood    = iota // the whale starts its flood
	markDetected        // its migration starts
	markMoved           // the whale is served by its own cell
	markEnd
	marks
)

// entry is one job as seen by its application and its workers.
type entry struct {
	tenant          int
	begun, answered time.Time
	id              string // set if it was accepted
	err             error
	start           time.Time // the start of its first run
	finish          time.Time // the end of its first finished run
	ended           []string  // the job id of each finished run
}

// ledger records what applications and workers observe of all jobs. It is safe for concurrent use.
type ledger struct {
	mu      sync.Mutex
	entries []entry
	failed  []int // calls other than submissions that failed, by tenant
	first   error // the first error of any call
	marks   [marks]time.Time
}

func newLedger(tenants []Tenant) *ledger {
	return &ledger{failed: make([]int, len(tenants))}
}

func (l *ledger) mark(m int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.marks[m] = time.Now()
}

// begin records the jobs of an upcoming call, and returns the number of the first.
func (l *ledger) begin(tenant, jobs int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := len(l.entries)
	for now := time.Now(); len(l.entries) < first+jobs; {
		l.entries = append(l.entries, entry{tenant: tenant, begun: now})
	}
	return first
}

// answered records the result of a submission.
func (l *ledger) answered(n int, id string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &l.entries[n]
	e.answered, e.id, e.err = time.Now(), id, err
	l.first = cmp.Or(l.first, err)
}

// fail records a failed call other than a submission.
func (l *ledger) fail(tenant int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failed[tenant]++
	l.first = cmp.Or(l.first, err)
}

// order is the payload of a job: its number in the ledger.
type order struct {
	N int `json:"n"`
}

// handler returns a job handler that sleeps and records its start and end.
func (l *ledger) handler() worker.HandlerFunc {
	return func(ctx context.Context, task *worker.Task) (client.Payload, error) {
		var o order
		if err := json.Unmarshal(task.Payload.Body(), &o); err != nil {
			return client.Payload{}, worker.Fatal(fmt.Errorf("the payload: %w", err))
		}
		l.run(o.N, "")
		if err := client.Pause(ctx, whaleService); err != nil {
			return client.Payload{}, err
		}
		l.run(o.N, task.ID)
		return client.JSON(o), nil
	}
}

// run records that a job started or, if id is set, that it finished.
func (l *ledger) run(n int, id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n < 0 || n >= len(l.entries) { // from an earlier run in the same directory
		return
	}
	e := &l.entries[n]
	switch {
	case id != "":
		e.ended = append(e.ended, id)
		e.finish = cmp.Or(e.finish, time.Now())
	case e.start.IsZero():
		e.start = time.Now()
	}
}

// missing counts the accepted jobs that have not finished.
func (l *ledger) missing() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for i := range l.entries {
		if l.entries[i].id != "" && len(l.entries[i].ended) == 0 {
			n++
		}
	}
	return n
}

func isWhale(tenant int) bool    { return tenant == whaleTenant }
func isNeighbor(tenant int) bool { return tenant != whaleTenant }

// waitOf returns the 95th percentile of the time from submission to start, for every job of some
// tenants that waited at any time between from and to. A job that has not started counts as waiting
// until now.
func (l *ledger) waitOf(whose func(tenant int) bool, from, to, now time.Time) time.Duration {
	const quantile = 0.95
	l.mu.Lock()
	var waits []time.Duration
	for i := range l.entries {
		e := &l.entries[i]
		if !whose(e.tenant) || e.err != nil || !e.begun.Before(to) {
			continue
		}
		if start := cmp.Or(e.start, now); !start.Before(from) {
			waits = append(waits, start.Sub(e.begun))
		}
	}
	l.mu.Unlock()
	return nearestRank(waits, quantile)
}

// rateOf returns the jobs per second that some tenants finished between from and to.
func (l *ledger) rateOf(whose func(tenant int) bool, from, to time.Time) float64 {
	if !to.After(from) {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	finished := 0
	for i := range l.entries {
		if e := &l.entries[i]; whose(e.tenant) && !e.finish.Before(from) && e.finish.Before(to) {
			finished++
		}
	}
	return float64(finished) / to.Sub(from).Seconds()
}

// nearestRank sorts values and returns their q-quantile by the nearest-rank method, or 0 if there
// are none.
func nearestRank(values []time.Duration, q float64) time.Duration {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	rank := int(math.Ceil(q * float64(len(values))))
	return values[min(max(rank, 1), len(values))-1]
}

// someJob returns an accepted job of a tenant from the middle of the ledger, which may be waiting,
// running or finished.
func (l *ledger) someJob(tenant int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.entries {
		if e := &l.entries[(len(l.entries)/2+i)%len(l.entries)]; e.tenant == tenant && e.id != "" {
			return e.id
		}
	}
	return ""
}

// tally summarizes what a tenant's application has observed.
type tally struct {
	tenant                      Tenant
	accepted, completed, errors int
	waiting                     time.Duration // the age of the oldest open call
	longest                     time.Duration
	firstError                  error
	note                        string // shown in the view
}

func (l *ledger) tally(tenant int, now time.Time) tally {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := tally{errors: l.failed[tenant]}
	for i := range l.entries {
		e := &l.entries[i]
		if e.tenant != tenant {
			continue
		}
		if e.answered.IsZero() {
			t.waiting = max(t.waiting, now.Sub(e.begun))
			continue
		}
		t.longest = max(t.longest, e.answered.Sub(e.begun))
		if e.err != nil {
			t.errors++
			t.firstError = cmp.Or(t.firstError, e.err)
			continue
		}
		t.accepted++
		if len(e.ended) > 0 {
			t.completed++
		}
	}
	return t
}

// listed records which jobs have succeeded. It is for workers in other processes, which cannot
// write to the ledger.
func (l *ledger) listed(jobs []*fairleadv1.Job) {
	succeeded := make(map[string]bool)
	for _, j := range jobs {
		succeeded[j.GetId()] = j.GetState() == fairleadv1.JobState_JOB_STATE_SUCCEEDED
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.entries {
		if e := &l.entries[i]; succeeded[e.id] {
			e.ended = []string{e.id}
		}
	}
}

// after returns the time from moment until a tenant's next submission was accepted, and whether one
// was. longest is its slowest submission that was open at moment or started within aftermath.
func (l *ledger) after(tenant int, moment time.Time) (first, longest time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.entries {
		if s.tenant != tenant || s.answered.IsZero() {
			continue
		}
		if s.err == nil && !s.begun.Before(moment) && (!ok || s.answered.Sub(moment) < first) {
			first, ok = s.answered.Sub(moment), true
		}
		if s.answered.After(moment) && s.begun.Before(moment.Add(aftermath)) {
			longest = max(longest, s.answered.Sub(s.begun))
		}
	}
	return first, longest, ok
}
