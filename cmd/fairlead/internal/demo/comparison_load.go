package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// errTimeUp is the cancellation cause of a run that timed out. Jobs that are unfinished by then
// count as lost.
var errTimeUp = errors.New("the run timed out")

// drive runs the applications: each tenant submits its jobs on schedule and then waits for them.
func (t *track) drive(ctx context.Context, s *server) error {
	ctx, cancel := context.WithTimeoutCause(ctx, t.workload.timeout, errTimeUp)
	defer cancel()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)

	bulkIn := make(chan struct{}) // closed once the bulk tenant's jobs are submitted
	var wg sync.WaitGroup
	for i, tenant := range t.workload.tenants {
		c, err := client.New(s.settings(string(tenant.id)))
		if err != nil {
			abort(err)
			break
		}

		app := &application{ledger: &t.ledger, client: c, jobs: t.workload.of(i), start: t.start}
		wg.Go(func() {
			defer c.Close()
			if err := app.run(ctx, i, bulkIn); err != nil {
				abort(err)
			}
		})
	}

	wg.Wait()
	if err := context.Cause(ctx); !errors.Is(err, errTimeUp) {
		return err
	}
	return nil
}

// application submits the jobs of one tenant and waits for them.
type application struct {
	ledger *traffic.Ledger
	client *client.Client
	jobs   []job
	start  time.Time
}

func (a *application) run(ctx context.Context, tenant int, bulkIn chan struct{}) error {
	if err := a.submitAll(ctx, tenant == bulkTenant, bulkIn); err != nil {
		return err
	}
	for i, accepted := range a.ledger.Of(traffic.Only(tenant)) {
		if err := a.await(ctx, a.jobs[i], accepted.ID); err != nil {
			return err
		}
	}
	return nil
}

// submitAll submits the jobs on schedule. The bulk tenant goes first, so that the arrival order is
// the same in every run.
func (a *application) submitAll(ctx context.Context, bulk bool, bulkIn chan struct{}) error {
	if bulk {
		defer close(bulkIn)
		return a.submit(ctx, a.jobs)
	}

	select {
	case <-bulkIn:
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	for rest := a.jobs; len(rest) > 0; {
		due := 1
		for due < len(rest) && rest[due].at == rest[0].at {
			due++
		}

		if err := client.Pause(ctx, time.Until(a.start.Add(rest[0].at))); err != nil {
			return err
		}
		if err := a.submit(ctx, rest[:due]); err != nil {
			return err
		}
		rest = rest[due:]
	}
	return nil
}

func (a *application) submit(ctx context.Context, jobs []job) error {
	specs := make([]client.Job, len(jobs))
	for i, j := range jobs {
		specs[i] = j.submission()
	}
	if err := a.ledger.SubmitAll(ctx, a.client, jobs[0].order.N, specs); err != nil {
		return fmt.Errorf("submitting jobs: %w", err)
	}
	return nil
}

// await waits until the job has finished, and reads its receipt.
func (a *application) await(ctx context.Context, j job, id string) error {
	got, err := a.client.Wait(ctx, id)
	if err != nil {
		return fmt.Errorf("waiting for job %s: %w", id, err)
	}

	if got.GetState() != pb.JobState_JOB_STATE_SUCCEEDED {
		a.ledger.Update(j.order.N, func(o *traffic.Job) { o.Failed, o.Output = true, got.GetError() })
		return nil
	}

	var r receipt
	if err := json.Unmarshal(client.PayloadOf(got.GetResult()).Body(), &r); err != nil {
		return fmt.Errorf("the result of job %s: %w", id, err)
	}
	if r.N != j.order.N || r.Sum != j.order.sum() {
		return fmt.Errorf("job %s returned another job's result: number %d with checksum %08x "+
			"instead of %d with %08x", id, r.N, r.Sum, j.order.N, j.order.sum())
	}

	a.ledger.Update(j.order.N, func(o *traffic.Job) {
		o.Succeeded, o.Output = true, r.Output
		o.Start, o.End = time.UnixMicro(r.StartUS), time.UnixMicro(r.EndUS)
	})
	return nil
}
