// Package traffic submits the jobs of every demo, records them in a [Ledger], and computes their
// figures. Live views and reports both derive from the ledger, so they count the same way.
package traffic

import (
	"context"
	"sync"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

// Job is one job as its application and its workers saw it. Times are zero until they are known.
type Job struct {
	Tenant int // the index among the demo's tenants

	Submitted, Answered time.Time
	ID                  string // set if the job was accepted
	Err                 error  // set if the submission failed

	Start, End time.Time // of its handler
	Runs       []string  // the job id of each finished run

	Succeeded, Failed bool
	Output            string // the result's text, or the error of a failed job
}

// Ledger records jobs by number. The zero value is empty, and it is safe for concurrent use.
type Ledger struct {
	mu   sync.Mutex
	jobs Jobs
}

// Add appends jobs, and returns the number of the first.
func (l *Ledger) Add(jobs ...Job) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.jobs = append(l.jobs, jobs...)
	return len(l.jobs) - len(jobs)
}

// Edit calls edit with all jobs while it holds the ledger's lock.
func (l *Ledger) Edit(edit func(Jobs)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	edit(l.jobs)
}

// Update changes one job. It ignores an unknown number, which a reused directory may still hold.
func (l *Ledger) Update(n int, change func(*Job)) {
	l.Edit(func(jobs Jobs) {
		if n >= 0 && n < len(jobs) {
			change(&jobs[n])
		}
	})
}

// Of returns a copy of some tenants' jobs.
func (l *Ledger) Of(tenants Tenants) Jobs {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.jobs.Of(tenants)
}

// Submit submits the job with the number n, and records the result.
func (l *Ledger) Submit(ctx context.Context, c *client.Client, n int, spec client.Job) {
	l.Update(n, func(j *Job) { j.Submitted = time.Now() })
	result, err := c.Submit(ctx, spec)
	l.Update(n, func(j *Job) { j.Answered, j.ID, j.Err = time.Now(), result.ID, err })
}

// SubmitAll submits jobs with consecutive numbers in one call, and records the results. It
// returns an error unless every job was accepted.
func (l *Ledger) SubmitAll(
	ctx context.Context, c *client.Client, first int, specs []client.Job,
) error {
	began := time.Now()
	for i := range specs {
		l.Update(first+i, func(j *Job) { j.Submitted = began })
	}

	results, err := c.SubmitAll(ctx, specs)
	for i := range specs {
		id, rejection := "", err
		if i < len(results) {
			id, rejection = results[i].ID, results[i].Err
		}
		l.Update(first+i, func(j *Job) { j.Answered, j.ID, j.Err = time.Now(), id, rejection })
	}
	return err
}
