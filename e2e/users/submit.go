package users

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// labelWave is the label whose value is the name of a wave's first job.
	labelWave = "wave"
	// The labels of a schedule's jobs.
	labelSchedule, labelFireTime = "fairlead.schedule", "fairlead.fire-time"
)

// submitAll is a tenant's application. It gives up once outages have put it far behind its plan.
func (r *run) submitAll(ctx context.Context, t *tenant) {
	for _, w := range t.waves {
		if !r.sleepUntil(ctx, w.at) || r.Now() > Length+requestTimeout {
			return
		}
		if w.batch == "" {
			r.submitWave(ctx, t, w)
		} else {
			r.submitBatch(ctx, t, w)
		}
	}
}

func (r *run) submitWave(ctx context.Context, t *tenant, w wave) {
	var orders []*order
	var jobs []client.Job
	for _, o := range w.orders {
		if job, ok := r.job(o, w); ok {
			orders, jobs = append(orders, o), append(jobs, job)
		}
	}
	if len(jobs) == 0 {
		return
	}

	r.signal(t, submitting)
	results := r.submit(ctx, t, orders, jobs)
	for i, o := range orders {
		job, result := jobs[i], results[i]
		job.IdempotencyKey = result.IdempotencyKey

		// Only a repeat tells an unknown outcome.
		for o.UniqueKey == "" && result.Err != nil && client.AsError(result.Err).Unknown &&
			!r.deleted(t.Name) && sleep(ctx, pollEvery/4) {
			result = r.submit(ctx, t, orders[i:i+1], []client.Job{job})[0]
		}
		if result.Err == nil && o.followUp != unconcerned &&
			(o.UniqueKey == "" || !result.Duplicate) {
			r.users.Go(func() { r.followUp(ctx, o, job, result.ID) })
		}
	}
	if w.purgeAfter > 0 {
		r.users.Go(func() { r.purge(ctx, t, w) })
	}
}

// submit makes one call, and records it for each job.
func (r *run) submit(
	ctx context.Context, t *tenant, orders []*order, jobs []client.Job,
) []client.BatchResult {
	c, begin := r.clients[t.Name], r.Now()
	var results []client.BatchResult
	switch {
	case t.BacklogMax+t.SubmitRate > 0:
		// If it waited at a limit, the application would fall behind its plan.
		results = submitAtOnce(ctx, r.hasty[t.Name], jobs)
	case len(jobs) == 1:
		submitted, err := c.Submit(ctx, jobs[0])
		results = []client.BatchResult{{Submitted: submitted, Err: err}}
	default:
		results, _ = c.SubmitAll(ctx, jobs) // each result has the error too
	}

	when := ledger.Span{Begin: begin, End: r.Now()}
	for i, result := range results {
		s := ledger.Submission{
			Call: callOf(when, result.Err), ID: result.ID, Duplicate: result.Duplicate,
			ReplacedID: result.ReplacedID, Altered: nameIn(jobs[i].Payload) != orders[i].Name,
		}
		r.UpdateJob(orders[i].Name, func(j *ledger.Job) {
			j.Submissions = append(j.Submissions, s)
		})
		if s.Limited {
			r.Count(eventLimited)
		}
	}
	return results
}

// submitAtOnce waits out an outage, but not a limit. The client must make only one attempt.
func submitAtOnce(ctx context.Context, c *client.Client, jobs []client.Job) []client.BatchResult {
	jobs, mayExist := slices.Clone(jobs), make([]bool, len(jobs))
	for began := time.Now(); ; {
		results, _ := c.SubmitAll(ctx, jobs) // each result has the error too

		outage := true
		for i, result := range results {
			e := client.AsError(result.Err)
			outage = outage && e != nil && client.Transient(e) && !errors.Is(e, client.ErrLimited)
			if e != nil {
				mayExist[i] = mayExist[i] || e.Unknown
				e.Unknown = mayExist[i]
			}
			jobs[i].IdempotencyKey = result.IdempotencyKey
		}

		if !outage || time.Since(began) > client.RetryForDefault || !sleep(ctx, pollEvery/4) {
			return results
		}
	}
}

// job returns the job of an order. It returns false if the job's dependency was not accepted.
func (r *run) job(o *order, w wave) (client.Job, bool) {
	job := client.Job{
		Operation: o.Operation, Class: classOf(o),
		Payload: content(o.Name, secret(inPayload, o.Tenant), o.PayloadBytes),
		Retry: client.RetryPolicy{
			AttemptsMax: o.Attempts, DelayMin: o.BackoffMax / 4, DelayMax: o.BackoffMax,
			AtMostOnce: o.AtMostOnce,
		},
		ExecutionTimeout: o.Timeout, Delay: o.Delay, DeadlineAfter: o.Deadline,
		Priority:  o.Priority,
		Retention: o.Retention, Sequence: o.Sequence, UniqueKey: o.UniqueKey,
		Labels: map[string]string{labelWave: w.orders[0].Name},
	}
	payload := digest(job.Payload)
	r.UpdateJob(o.Name, func(j *ledger.Job) { j.Payload = payload })

	if o.ownKey {
		job.IdempotencyKey = o.Name
	}
	if o.Follows == "" {
		job.BatchID = o.Batch
	}
	if o.Replace {
		job.UniquePolicy = client.UniqueReplace
	}
	if o.ConcurrencyKey != "" {
		key := cell.ConcurrencyKey{Key: o.ConcurrencyKey, Max: int64(o.ConcurrencyMax)}
		job.ConcurrencyKeys = []cell.ConcurrencyKey{key}
	}
	if o.Webhook {
		job.Callback = client.Callback{URL: r.hookURL + "/?job=" + o.Name, Secret: webhookSecret}
	}
	if o.After != "" {
		id := r.idOf(o.After)
		job.After = client.After{Jobs: []string{id}, RunOnFailure: o.RunOnFailure}
		return job, id != ""
	}
	return job, true
}

func classOf(o *order) cell.Class {
	if o.Background {
		return cell.ClassBatch
	}
	return cell.ClassInteractive
}

// idOf returns the empty string for a job that was not accepted.
func (r *run) idOf(name string) (id string) {
	r.UpdateJob(name, func(j *ledger.Job) { _, id, _ = j.Acceptance() })
	return id
}

func (r *run) submitBatch(ctx context.Context, t *tenant, w wave) {
	c := r.clients[t.Name]
	if _, err := c.CreateBatch(ctx,
		client.Batch{ID: w.batch, Class: classOf(w.orders[0])}); err != nil {
		return
	}
	r.submitWave(ctx, t, w)

	var jobs [3]client.Job
	for i, o := range w.followers {
		jobs[i], _ = r.job(o, w)
	}
	var ids [3]string
	closed := r.record(func() error {
		b, err := c.CloseBatch(ctx, w.batch,
			client.Followers{Then: &jobs[0], OnSuccess: &jobs[1], OnFailure: &jobs[2]})
		ids = [3]string{b.GetThenJobId(), b.GetOnSuccessJobId(), b.GetOnFailureJobId()}
		return err
	})
	r.Update(func(h *ledger.History) {
		h.Batches = append(h.Batches, ledger.Batch{Name: w.batch, Tenant: t.Name, Closed: closed})
		for i, o := range w.followers {
			h.Jobs[o.Name].Submissions = []ledger.Submission{{Call: closed, ID: ids[i]}}
		}
	})
}

// purge cancels the jobs of a wave by their label.
func (r *run) purge(ctx context.Context, t *tenant, w wave) {
	if !sleep(ctx, w.purgeAfter) {
		return
	}
	filter := client.Filter{Labels: map[string]string{labelWave: w.orders[0].Name}}
	c := r.record(func() error {
		_, err := r.clients[t.Name].CancelAll(ctx, filter, nil)
		return err
	})

	// The response does not say which jobs it cancelled, only that none is left.
	done := c.Effect == ledger.Applied
	c.Effect = ledger.Unknown
	for _, o := range w.orders {
		r.UpdateJob(o.Name, func(j *ledger.Job) {
			j.Cancellations = append(j.Cancellations, c)
			if done && j.FinishedBy == 0 {
				j.FinishedBy = c.End
			}
		})
	}
	r.Count(string(purging))
}

// keepSchedule gives the tenant a schedule for the length of the run.
func (r *run) keepSchedule(ctx context.Context, t *tenant) {
	s := &ledger.Schedule{Name: "schedule-of-" + t.Name, Tenant: t.Name, Every: t.every}
	r.Update(func(h *ledger.History) { h.Schedules[t.Name] = s })

	c := r.clients[t.Name]
	created := r.record(func() error {
		_, err := c.CreateSchedule(ctx, client.Schedule{
			ID: s.Name, Cron: "@every " + t.every.String(), Job: client.Job{Operation: opTick},
			Overlap: pb.Overlap_OVERLAP_ALLOW, CatchUp: pb.CatchUp_CATCH_UP_ALL,
		})
		return err
	})
	r.sleepUntil(ctx, Length-5*time.Second)
	deleted := r.record(func() error {
		return insist(ctx, func(ctx context.Context) error { return c.DeleteSchedule(ctx, s.Name) })
	})
	r.Update(func(*ledger.History) { s.Created, s.Deleted = created, deleted })
}
