package outbox

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobage"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// submitTimeout exceeds the time for which a gateway delays a call from a throttled tenant.
	submitTimeout = 15 * time.Second
	purgeEvery    = time.Minute
	// passesMax limits the additional batches in one turn. They are wasted if the quota covers all
	// operations.
	passesMax = 3
)

// Submitter is the part of the API that a relay uses.
type Submitter interface {
	SubmitBatch(context.Context, *pb.SubmitBatchRequest) (
		*pb.SubmitBatchResponse, error)
}

// Options tunes a [Relay].
type Options struct {
	// BatchSize limits the rows in one batch.
	BatchSize int
	// Concurrency limits the tenants with a batch in flight. It must be at least 2.
	Concurrency int
	// PollInterval is how often an idle relay looks for rows.
	PollInterval time.Duration
	// PollIntervalMax limits how far the interval grows while polls are expensive.
	PollIntervalMax time.Duration
	// GiveUpAfter is the age at which a row fails if a batch or job that it names is still missing.
	// 0 retries it forever.
	GiveUpAfter time.Duration
	// CountBacklog makes the relay count the table's rows for [Relay.Status].
	CountBacklog bool
	// ClaimTimeout is how long claimed rows are hidden from other relays.
	ClaimTimeout time.Duration
	// KeyWindow must not exceed the shortest idempotency window of any tenant.
	KeyWindow time.Duration
	// Retention is how long submitted rows are kept. 0 keeps them forever.
	Retention time.Duration
}

// Relay submits the rows of one table. All exported fields are required.
type Relay struct {
	Options Options
	Table   *Table
	Jobs    Submitter
	Parse   ParseFunc
	Logger  *slog.Logger

	monitor monitor
}

// Run relays rows until ctx is done, and then finishes the batches in flight. It survives outages
// of the database and of Fairlead.
func (r *Relay) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { r.purge(ctx) })
	group.Go(func() { r.countBacklog(ctx) })
	type ended struct {
		tenant  string
		outcome outcome
	}
	ends := make(chan ended, r.Options.Concurrency*batchesPerSlotMax)
	t := newScheduler(r.Options.Concurrency)
	poll := time.NewTicker(r.Options.PollInterval)
	defer poll.Stop()

	var round []string
	var pacer pollPacer
	for look := true; ctx.Err() == nil; {
		if look && len(round) == 0 && len(ends) == 0 {
			due := r.dueTenants(ctx)
			round, look = t.order(time.Now(), due.rows), false
			poll.Reset(pacer.next(due.cost, len(due.rows) > 0, r.Options))
		}

		for ; len(round) > 0 && !t.full(time.Now()); round = round[1:] {
			tenant := round[0]
			if s, ok := t.begin(time.Now(), tenant); ok {
				// Canceling a call would leave the outcome of its rows unknown.
				detached := context.WithoutCancel(ctx)
				group.Go(func() { ends <- ended{tenant, r.turn(detached, tenant, s)} })
			}
		}

		select {
		case e := <-ends:
			t.end(time.Now(), e.tenant, e.outcome)
			look = look || e.outcome == advanced
		case <-poll.C:
			look = true
		case <-ctx.Done():
		}
	}
}

// dueTenants returns the tenants with due rows. It logs only the start and the end of a database
// outage.
func (r *Relay) dueTenants(ctx context.Context) result[string] {
	due, err := r.Table.dueTenants(ctx)
	switch wasDown := r.monitor.observePoll(err == nil); {
	case err != nil && !wasDown && ctx.Err() == nil:
		r.Logger.Warn("cannot read the outbox; retrying", "error", err)
	case err == nil && wasDown:
		r.Logger.Info("the outbox is readable again")
	}
	return due
}

// turn relays one batch of a tenant. If quotas reject the batch, it tries the tenant's other
// operations, because a quota may cover a single operation and block its rows for a month.
func (r *Relay) turn(ctx context.Context, tenant string, s tenantState) outcome {
	n := r.Options.BatchSize
	if s.probe {
		n = 1
	}

	o, waiting := r.batch(ctx, tenant, nil, n)
	if len(waiting) > 0 && s.failures == 0 {
		r.Logger.Warn("outbox rows were rejected; retrying",
			"tenant", tenant, "error", waiting[0].Error)
	}

	var except []string
	for range passesMax {
		spent := overQuota(waiting)
		if len(spent) == 0 {
			break
		}
		except = append(except, spent...)
		o, waiting = r.batch(ctx, tenant, except, n)
		if o == idle {
			return rejected
		}
	}
	return o
}

// batch claims, submits and marks up to n rows. It returns their marks if all of them must wait.
func (r *Relay) batch(
	ctx context.Context, tenant string, except []string, n int,
) (outcome, []mark) {
	log := r.Logger.With("tenant", tenant)

	// The timeout starts before the claim, so that a suspended relay does not send stale rows.
	limited, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	rows, err := r.Table.claim(limited, tenant, except, n, r.Options.ClaimTimeout)
	if err != nil {
		log.Warn("cannot claim outbox rows; retrying", "error", err)
		return callFailed, nil
	}

	if len(rows) == 0 {
		return idle, nil
	}

	marks, answered := r.submit(limited, tenant, rows)
	if err := r.Table.mark(ctx, marks); err != nil {
		log.Warn("cannot mark outbox rows; they will be sent again", "error", err)
		return callFailed, nil
	}

	byState := map[string][]mark{}
	for _, m := range marks {
		byState[m.State] = append(byState[m.State], m)
	}

	r.monitor.update(func(s *Status) {
		s.Submitted += int64(len(byState[stateSubmitted]))
		s.Postponed += int64(len(byState[statePending]))
		s.GivenUp += int64(len(byState[stateFailed]) + len(byState[stateUnknown]))
	})

	for _, state := range []string{stateFailed, stateUnknown} {
		if m := byState[state]; len(m) > 0 {
			log.Error("outbox rows need an operator's attention",
				"state", state, "rows", len(m), "id", m[0].ID, "error", m[0].Error)
		}
	}

	if len(byState[statePending]) < len(marks) {
		log.Debug("outbox rows submitted", "rows", len(byState[stateSubmitted]))
		return advanced, nil
	}

	if !slices.ContainsFunc(marks, func(m mark) bool { return !m.missing && !m.behind }) {
		return deferred, marks
	}
	if answered {
		return rejected, marks
	}
	return callFailed, marks
}

// submit returns a mark for each row, and false if the whole call failed. That does not fail any
// row, because an operator can fix a wrong API key or a missing tenant.
func (r *Relay) submit(ctx context.Context, tenant string, rows []row) ([]mark, bool) {
	var (
		marks []mark
		sent  []row
		ages  []time.Duration
		req   pb.SubmitBatchRequest
	)
	id, badTenant := cell.ParseTenantID("tenant", tenant)
	for _, row := range rows {
		switch job, err := row.job(r.Parse); {
		case badTenant != nil:
			marks = append(marks, row.marked(stateFailed, badTenant.Error()))
		case err != nil:
			marks = append(marks, row.marked(stateFailed, err.Error()))
		case row.keyMayBeGone(r.Options.KeyWindow):
			marks = append(marks, row.marked(stateUnknown,
				"an earlier attempt got no response, and its idempotency key may have expired: "+
					"check whether the job ran"))
		default:
			sent, req.Jobs = append(sent, row), append(req.Jobs, job)
			ages = append(ages, row.age())
		}
	}

	if len(sent) == 0 {
		return marks, true
	}

	ctx, call := connect.NewClientContext(ctx)
	call.RequestHeader().Set(wire.HeaderTenant, cell.EscapeID(string(id)))
	if value := jobage.Encode(ages...); value != "" {
		call.RequestHeader().Set(jobage.Header, value)
	}
	resp, err := r.Jobs.SubmitBatch(ctx, &req)
	if n := len(resp.GetResults()); err == nil && n != len(sent) {
		err = fmt.Errorf("the server responded for %d of %d jobs", n, len(sent))
	}

	for i, row := range sent {
		if err != nil {
			marks = append(marks, row.postponed(client.AsError(err)))
		} else {
			marks = append(marks, row.markForResult(resp.GetResults()[i], r.Options.GiveUpAfter))
		}
	}
	return marks, err == nil
}

func (r *Relay) purge(ctx context.Context) {
	for r.Options.Retention > 0 {
		if err := r.Table.purge(ctx, r.Options.Retention); err != nil && ctx.Err() == nil {
			r.Logger.Warn("cannot delete old outbox rows; retrying", "error", err)
		}
		if client.Pause(ctx, min(purgeEvery, max(r.Options.Retention, time.Second))) != nil {
			return
		}
	}
}
