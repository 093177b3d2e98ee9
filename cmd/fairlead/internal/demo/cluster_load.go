package demo

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// submitTimeout is how long an application waits for a submission.
const submitTimeout = time.Minute

// clusterApp submits and reads one tenant's jobs in a cluster scene.
type clusterApp struct {
	ledger *ledger
	index  int
	tenant Tenant
	client *client.Client
	timed  bool // the workers are in this process, so the ledger knows when jobs start
}

func newClusterApp(c *cluster, l *ledger, place int, t Tenant) (*clusterApp, error) {
	cfg, err := c.ClientConfig(c.keyFile(t.Name))
	if err != nil {
		return nil, err
	}
	cfg.AttemptsMax = c.plan.attempts
	cl, err := client.New(cfg)
	if err != nil {
		return nil, err
	}
	timed := len(c.plan.workers) == 0
	return &clusterApp{ledger: l, index: place, tenant: t, client: cl, timed: timed}, nil
}

func jobOf(n int, class cell.Class) client.Job {
	return client.Job{Operation: operationEcho, Class: class, Payload: client.JSON(order{N: n})}
}

// steadily submits a job at each interval, rotating through the classes, until pace is done. It
// returns once every call has finished or ctx is done.
func (a *clusterApp) steadily(ctx, pace context.Context, every time.Duration, classes ...cell.Class) {
	var calls sync.WaitGroup
	defer calls.Wait()
	tick := time.Tick(every)
	for i := 0; ; i++ {
		select {
		case <-pace.Done():
			return
		case <-tick:
			class := classes[i%len(classes)]
			calls.Go(func() { a.submit(ctx, class) })
		}
	}
}

func (a *clusterApp) submit(ctx context.Context, class cell.Class) {
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	n := a.ledger.Add(traffic.Job{Tenant: a.index})
	a.ledger.Submit(ctx, a.client, n, jobOf(n, class))
}

// flood submits jobs in one call.
func (a *clusterApp) flood(ctx context.Context, class cell.Class, jobs int) {
	first := a.ledger.Add(slices.Repeat(traffic.Jobs{{Tenant: a.index}}, jobs)...)
	batch := make([]client.Job, jobs)
	for i := range batch {
		batch[i] = jobOf(first+i, class)
	}
	_ = a.ledger.SubmitAll(ctx, a.client, first, batch) // the ledger counts the errors
}

// keepFlooding maintains a backlog in both classes until pace is done.
func (a *clusterApp) keepFlooding(ctx, pace context.Context) {
	for client.Pause(pace, movePoll) == nil {
		if a.ledger.missing() < floodBacklog {
			a.flood(ctx, cell.ClassBatch, floodStep)
			a.flood(ctx, cell.ClassInteractive, floodStep)
		}
	}
}

// read periodically gets one of the tenant's jobs until pace is done.
func (a *clusterApp) read(ctx, pace context.Context) {
	for client.Pause(pace, readPace) == nil {
		jobs := a.ledger.Of(traffic.Only(a.index))
		if len(jobs) == 0 || jobs[len(jobs)/2].ID == "" {
			continue
		}
		id := jobs[len(jobs)/2].ID // it may be waiting, running or finished
		if _, err := a.client.Get(ctx, id); err != nil && ctx.Err() == nil {
			// A failed read counts like a failed submission.
			a.ledger.Add(traffic.Job{Tenant: a.index, Err: fmt.Errorf("getting the job %s: %w", id, err)})
		}
	}
}

// list returns the tenant's jobs, including any duplicates.
func (a *clusterApp) list(ctx context.Context) ([]*pb.Job, error) {
	const pageSize = 500
	var all []*pb.Job
	for job, err := range a.client.List(ctx, client.Filter{PageSize: pageSize}) {
		if err != nil {
			return nil, err
		}
		all = append(all, job)
	}
	return all, nil
}

// recent is the window of the waits shown in the live view.
const recent = 5 * time.Second

// tally summarizes the calls of a tenant's application.
type tally struct {
	Tenant    string         `json:"tenant"`
	Cell      string         `json:"cell"`
	Accepted  int            `json:"accepted"`
	Completed int            `json:"completed"`
	Errors    int            `json:"errors"`
	Longest   traffic.Millis `json:"longest_submission_ms"`

	firstError error
	waiting    time.Duration // the age of the oldest open submission
	note       string        // shown in the view
}

func (a *clusterApp) tally(now time.Time) tally {
	jobs := a.ledger.Of(traffic.Only(a.index))
	counts := jobs.Count()
	t := tally{
		Tenant: a.tenant.Name, Cell: a.tenant.Cell,
		Accepted: counts.Accepted, Completed: counts.Completed,
		Errors: counts.Errors, firstError: counts.FirstError,
	}
	for _, j := range jobs {
		if !j.Answered.IsZero() {
			t.Longest = max(t.Longest, traffic.Millis(j.Answered.Sub(j.Submitted)))
		} else if !j.Submitted.IsZero() {
			t.waiting = max(t.waiting, now.Sub(j.Submitted))
		}
	}

	if a.timed {
		t.note = "p95 wait " + seconds(jobs.Waits(now.Add(-recent), now, now).P95)
	}
	return t
}
