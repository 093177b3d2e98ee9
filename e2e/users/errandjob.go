package users

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A deed is what an errand's handler does in one run.
type deed func(context.Context, *worker.Task) error

var errFailure = errors.New("the handler has failed")

func succeed(context.Context, *worker.Task) error { return nil }

func fail(_ context.Context, task *worker.Task) error {
	return fmt.Errorf("attempt %d: %w", task.Attempt, errFailure)
}

func giveUp(context.Context, *worker.Task) error { return worker.Fatal(errFailure) }

func hang(ctx context.Context, _ *worker.Task) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

func take(d time.Duration) deed {
	return func(ctx context.Context, _ *worker.Task) error {
		sleep(ctx, d)
		return context.Cause(ctx)
	}
}

func returns(err error) deed { return func(context.Context, *worker.Task) error { return err } }

// holdUntil runs until the channel is closed.
func holdUntil(release <-chan struct{}) deed {
	return func(ctx context.Context, _ *worker.Task) error {
		select {
		case <-release:
		case <-ctx.Done():
		}
		return context.Cause(ctx)
	}
}

// A job belongs to an errand.
type job struct {
	client.Submitted

	errand *errand
	spec   client.Job
	// deeds has one entry for each run, and its last is repeated. Without any, the job succeeds.
	deeds []deed
	// sent is when the submission began.
	sent time.Duration
	log  []visit // guarded by roster.mu
}

// A visit is one run of a job's handler. It ends at ledger.Forever while it lasts.
type visit struct {
	ledger.Span
	task   *worker.Task
	worker string
}

// draft completes a job's description with an operation and a unique payload.
func (e *errand) draft(spec client.Job, deeds ...deed) *job {
	e.roster.mu.Lock()
	defer e.roster.mu.Unlock()
	name := fmt.Sprint("job-", len(e.roster.jobs))
	spec.Payload = content(name, secret(inPayload, e.tenant), len(spec.Payload.Body()))
	if spec.Operation == "" {
		spec.Operation = e.name
	}
	j := &job{errand: e, spec: spec, deeds: deeds, sent: e.Now()}
	e.roster.jobs[name] = j
	return j
}

// submit submits a job that must be accepted.
func (e *errand) submit(spec client.Job, deeds ...deed) *job {
	j := e.draft(spec, deeds...)
	j.Submitted = got(e.Submit(e.ctx, j.spec)).or(e)
	return j
}

// try submits a job, and does not wait at a limit.
func (e *errand) try(spec client.Job, deeds ...deed) response[client.Submitted] {
	j := e.draft(spec, deeds...)
	results := submitAtOnce(e.ctx, e.hasty, []client.Job{j.spec})
	return got(results[0].Submitted, results[0].Err)
}

// submitMany submits n jobs in one call.
func (e *errand) submitMany(n int, spec client.Job, deeds ...deed) []*job {
	jobs, specs := make([]*job, n), make([]client.Job, n)
	for i := range jobs {
		jobs[i] = e.draft(spec, deeds...)
		specs[i] = jobs[i].spec
	}
	for i, result := range got(e.SubmitAll(e.ctx, specs)).or(e) {
		jobs[i].Submitted = got(result.Submitted, result.Err).or(e)
	}
	return jobs
}

func tries(attempts int) client.RetryPolicy {
	return client.RetryPolicy{AttemptsMax: attempts, DelayMin: time.Second, DelayMax: time.Second}
}

// work starts a worker for the errand's operation and any others.
func (e *errand) work(cfg worker.Config, operations ...string) *process {
	p := &process{run: e.run, name: cmp.Or(cfg.Name, e.name), wire: &wire{}}
	registry := worker.NewRegistry()
	for _, operation := range append(operations, e.name) {
		must(registry.Add(operation,
			func(ctx context.Context, task *worker.Task) (client.Payload, error) {
				return e.handle(ctx, p, task)
			}))
	}

	cfg.Client = p.wire.attach(e.config(cmp.Or(cfg.Client.Token, e.keys[keyWorker])))
	cfg.Name, cfg.Logger = p.name, slog.New(slog.DiscardHandler)
	cfg.LeaseDuration, cfg.DrainTimeout = leaseDuration, drainTimeout
	p.worker = got(worker.New(cfg, registry)).or(e)

	running, drain := context.WithCancel(e.ctx)
	p.drain = drain
	e.roster.workers.Go(func() {
		defer p.wire.cut()
		_ = p.worker.Run(running) // the errand notices if its jobs do not run
	})
	return p
}

// staff starts a worker that has a slot for every job, and waits until the cells know it.
func (e *errand) staff(operations ...string) *process {
	p := e.work(worker.Config{Slots: 64}, operations...)
	e.sleep(promptly)
	return p
}

func (e *errand) handle(
	ctx context.Context, p *process, task *worker.Task,
) (client.Payload, error) {
	r := e.roster
	r.mu.Lock()
	j := r.jobs[nameIn(task.Payload)]
	if j == nil {
		r.mu.Unlock()
		e.expect(false, "job %s ran with a payload that nobody submitted", task.ID)
		return client.Payload{}, nil
	}
	n := len(j.log)
	j.log = append(j.log, visit{ledger.Span{Begin: e.Now(), End: ledger.Forever}, task, p.name})
	r.mu.Unlock()

	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		j.log[n].End = e.Now()
	}()
	if len(j.deeds) > 0 {
		if err := j.deeds[min(n, len(j.deeds)-1)](ctx, task); err != nil {
			return client.Payload{}, err
		}
	}
	return client.JSON(p.name), nil
}

func (j *job) visits() []visit {
	j.errand.roster.mu.Lock()
	defer j.errand.roster.mu.Unlock()
	return slices.Clone(j.log)
}

// visit waits for the start of the job's nth run, counting from 1.
func (j *job) visit(n int) visit {
	j.errand.within(patience, fmt.Sprint("run ", n, " starts"), func() bool {
		return len(j.visits()) >= n
	})
	return j.visits()[n-1]
}

// end waits for the end of the job's nth run.
func (j *job) end(n int) time.Duration {
	j.errand.within(patience, fmt.Sprint("run ", n, " ends"), func() bool {
		return j.visit(n).End < ledger.Forever
	})
	return j.visit(n).End
}

// ran expects the number of runs so far.
func (j *job) ran(times int) { equal(j.errand, "runs", len(j.visits()), times) }

func (j *job) get() *pb.Job { return got(j.errand.Get(j.errand.ctx, j.ID)).or(j.errand) }

// is expects the job's present state.
func (j *job) is(want ledger.State) *pb.Job {
	seen, err := j.errand.Get(j.errand.ctx, j.ID)
	state := ledger.Missing
	if !errors.Is(err, client.ErrNotFound) {
		j.errand.must(err)
		state = stateOfJob(seen)
	}
	equal(j.errand, "the state", state, want)
	return seen
}

// ends waits for the job's outcome, and expects it.
func (j *job) ends(want ledger.State) *pb.Job {
	e := j.errand
	ctx, stop := context.WithTimeout(e.ctx, patience)
	defer stop()
	seen := got(e.Wait(ctx, j.ID)).or(e)
	e.require(stateOfJob(seen) == want, "the job is %s instead of %s: %s", stateOfJob(seen), want,
		seen.GetError())
	return seen
}

// waitsFor expects that the job has not run, and the reason that the API gives.
func (j *job) waitsFor(reason pb.WaitReason) {
	e := j.errand
	var given pb.WaitReason

	// A cell that has restarted knows no worker until one has polled again.
	e.within(15*time.Second, "the cell knows a worker", func() bool {
		given = got(e.Explain(e.ctx, j.ID)).or(e).GetReason()
		return given == reason || given != pb.WaitReason_WAIT_REASON_NO_WORKER
	})

	j.ran(0)
	equal(e, "the reason for the wait", given, reason)
}

// cancel reports whether the cancellation won.
func (j *job) cancel() bool {
	_, won, err := j.errand.Cancel(j.errand.ctx, j.ID)
	j.errand.must(err)
	return won
}

func (j *job) retry()  { got(j.errand.Retry(j.errand.ctx, j.ID)).or(j.errand) }
func (j *job) runNow() { got(j.errand.RunNow(j.errand.ctx, j.ID)).or(j.errand) }

// allSucceed waits for the jobs, and returns their runs in the order in which they began.
func allSucceed(jobs ...*job) []visit {
	for _, j := range jobs {
		j.ends(ledger.Succeeded)
	}
	return visitsOf(jobs...)
}

func visitsOf(jobs ...*job) []visit {
	var visits []visit
	for _, j := range jobs {
		visits = append(visits, j.visits()...)
	}
	slices.SortStableFunc(visits, func(a, b visit) int { return cmp.Compare(a.Begin, b.Begin) })
	return visits
}

// inOrder expects that the jobs succeed, each starting after the one before it has ended.
func inOrder(jobs ...*job) {
	allSucceed(jobs...)
	for i := 1; i < len(jobs); i++ {
		before := jobs[i-1].visits()
		jobs[i].errand.expect(jobs[i].visit(1).Begin >= before[len(before)-1].End,
			"job %d of the expected order did not wait for its turn", i+1)
	}
}

// peak returns the most runs at one time.
func peak(visits []visit) int {
	return mostOf(visits, func(v, later visit) bool { return later.Begin < v.End })
}

// busiest returns the most starts in one period. It shortens the period a little, because a start
// is counted when the job is leased, and seen when it arrives.
func busiest(visits []visit, period time.Duration) int {
	return mostOf(visits, func(v, later visit) bool { return later.Begin-v.Begin < period*9/10 })
}

// mostOf returns the most runs that coincide with the start of one of them.
func mostOf(visits []visit, coincide func(v, later visit) bool) (most int) {
	for i, later := range visits {
		n := 1
		for _, v := range visits[:i] {
			if coincide(v, later) {
				n++
			}
		}
		most = max(most, n)
	}
	return most
}
