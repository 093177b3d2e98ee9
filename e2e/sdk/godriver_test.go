package sdk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/webhook"
)

// streamWidth is how many jobs a stream submits at a time.
const streamWidth = 4

// crashCode is the exit code of a driver that runs crash_once.
const crashCode = 7

// runGoDriver is the Go SDK's driver, and the model for those in drivers/.
func runGoDriver(ctx context.Context, args json.RawMessage) error {
	var path string
	if err := json.Unmarshal(args, &path); err != nil {
		return err
	}
	text, err := os.ReadFile(path)
	var req request
	if err := errors.Join(err, json.Unmarshal(text, &req)); err != nil {
		return err
	}
	cfg := client.Config{
		Addr: req.Addr, Token: client.Token(req.Token), CAFile: req.CAFile,
		RetryFor: seconds(req.RetryFor),
	}
	for name, value := range req.Env {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	act := goApplication
	if req.Do == "work" {
		act = goWorker
	}
	if err := act(ctx, cfg, req); errors.Is(err, worker.ErrStuck) {
		return err
	} else if err != nil {
		emit(submitted(client.Submitted{}, err))
	}
	return nil
}

func goApplication(ctx context.Context, cfg client.Config, req request) (err error) {
	if req.Token == "" {
		if cfg, err = client.ConfigFromEnv(); err != nil {
			return err
		}
	}
	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	if req.Tenant != "" {
		c = c.ForTenant(req.Tenant)
	}
	switch req.Do {
	case "submit":
		submitEach(ctx, c, req.Jobs)
	case "stream":
		for n := req.From; ctx.Err() == nil; n += streamWidth {
			submitEach(ctx, c, keyed(n, streamWidth))
		}
	case "batch":
		results, err := c.SubmitAll(ctx, each(req.Jobs, job.native))
		for _, r := range results {
			emit(submitted(r.Submitted, r.Err))
		}
		if results == nil { // otherwise it only sums up their errors
			return err
		}
	case "get":
		emit(described(c.Get(ctx, req.IDs[0])))
	case "list":
		for j, err := range c.List(ctx, client.Filter{}) {
			emit(described(j, err))
		}
	case "cancel":
		_, won, err := c.Cancel(ctx, req.IDs[0])
		emit(submitted(client.Submitted{Duplicate: !won}, err))
	case "run_now":
		_, err = c.RunNow(ctx, req.IDs[0])
	case "attempts":
		return emitAttempts(ctx, c, req.IDs[0])
	case "wait":
		emit(described(c.Wait(ctx, req.IDs[0])))
	case "result":
		j, err := c.Wait(ctx, req.IDs[0])
		if err == nil {
			_, err = client.Operation[any, struct{}]{Name: j.GetOperation()}.Result(j)
		}
		emit(submitted(client.Submitted{}, err))
	case "wait_all":
		jobs, err := c.WaitAll(ctx, req.IDs)
		if err != nil {
			return err
		}
		for _, j := range jobs {
			emit(described(j, nil))
		}
	default:
		return goFeature(ctx, c, req)
	}
	return err
}

// defined is shared by the application and the worker.
var defined = client.Operation[int, int]{
	Name: "defined", Class: cell.ClassBatch, ExecutionTimeout: 90 * time.Second,
	Retry: client.RetryPolicy{AttemptsMax: 2},
}

func goFeature(ctx context.Context, c *client.Client, req request) (err error) {
	job := defined.Job(41)
	if len(req.Jobs) > 0 {
		job = req.Jobs[0].native()
	}
	switch req.Do {
	case "define":
		emit(submitted(c.Submit(ctx, job)))
	case "outbox":
		exec := func(_ context.Context, _ string, values ...any) (any, error) {
			row, err := json.Marshal(values)
			emit(event{Text: string(row)})
			return nil, err
		}
		_, err = client.InsertOutbox(ctx, exec, client.OutboxRow{Tenant: "acme", Job: job})
	case "schedule":
		_, err = c.DeclareSchedule(ctx, client.Schedule{
			ID: "nightly", Cron: "@every 2w on mon,thu at 09:00", TimeZone: "Europe/Berlin",
			End: scheduleEnd, Job: job,
		})
	case "create_tenant":
		return c.Tenants().Create(ctx, client.Tenant{ID: "newco", Plan: "small"})
	case "set_plan":
		return c.Tenants().SetPlan(ctx, "newco", "large")
	case "end_group":
		return cancelAndDelete(ctx, c, "doomed")
	case "verify":
		return verify(req.Post)
	case "group":
		_, err = c.CreateBatch(ctx, client.Batch{ID: "import", Class: cell.ClassBatch})
		if err == nil {
			_, err = c.CloseBatch(ctx, "import", client.Followers{Then: &job})
		}
	case "rehearse":
		// workertest.Run wraps this call, and needs a test.
		task := &worker.Task{Operation: job.Operation, Payload: job.Payload, LastAttempt: true}
		emit(event{Result: string(worker.Execute(ctx, handlers(req), task).Result.Body())})
	}
	return err
}

func emitAttempts(ctx context.Context, c *client.Client, id string) error {
	attempts, err := c.Attempts(ctx, id)
	for _, a := range attempts {
		outcome := strings.ToLower(strings.TrimPrefix(a.GetOutcome().String(), "ATTEMPT_OUTCOME_"))
		emit(event{
			State: outcome, Message: a.GetError(), Text: a.GetLog(), Truncated: a.GetLogTruncated(),
		})
	}
	return err
}

func cancelAndDelete(ctx context.Context, c *client.Client, id string) error {
	if _, err := c.CancelBatch(ctx, id); err != nil {
		return err
	}
	b, err := c.WaitBatch(ctx, id)
	if err != nil {
		return err
	}
	emit(event{State: strings.ToLower(strings.TrimPrefix(b.GetState().String(), "BATCH_STATE_"))})
	return c.DeleteBatch(ctx, id)
}

func verify(p *post) error {
	header := http.Header{}
	for name, value := range p.Headers {
		header.Set(name, value)
	}
	var ended struct{ Job event }
	if webhook.VerifyAny(header, p.Secrets, time.Now(), []byte(p.Body)) != nil {
		emit(event{State: "invalid"})
		return nil //nolint:nilerr // the event reports it
	}
	err := json.Unmarshal([]byte(p.Body), &ended)
	emit(event{ID: ended.Job.ID})
	return err
}

func submitEach(ctx context.Context, c *client.Client, jobs []job) {
	events := make([]event, len(jobs))
	var wg sync.WaitGroup
	for i, j := range jobs {
		wg.Go(func() { events[i] = submitted(c.Submit(ctx, j.native())) })
	}
	wg.Wait()
	for _, e := range events {
		emit(e)
	}
}

func keyed(from, n int) (jobs []job) {
	for i := range n {
		jobs = append(jobs, job{Operation: "attempt", Key: strconv.Itoa(from + i)})
	}
	return jobs
}

func (j job) native() client.Job {
	native := client.Job{
		Operation: j.Operation, IdempotencyKey: j.Key, Labels: j.Labels,
		Priority: seconds(j.Priority), DeadlineAfter: seconds(j.Deadline),
		ExecutionTimeout: seconds(j.Timeout),
		Retry:            client.RetryPolicy{AttemptsMax: j.Attempts, AtMostOnce: j.AtMostOnce},
		Delay:            seconds(j.Delay), DelayMax: seconds(j.DelayMax), KeepLog: j.KeepLog,
		Sequence: j.Sequence, UniqueKey: j.UniqueKey,
	}
	if j.UniquePolicy == "replace" {
		native.UniquePolicy = fairleadv1.UniquePolicy_UNIQUE_POLICY_REPLACE
	}
	if w := j.Webhook; w != nil {
		native.Callback = client.Callback{
			URL: w[0], Secret: client.Token(w[1]), SecondSecret: client.Token(w[2]),
			Authorization: client.Token(w[3]),
		}
	}
	if j.Bytes != nil {
		native.Payload = client.Bytes("", j.Bytes)
	} else if j.JSON != "" {
		native.Payload = client.JSON(json.RawMessage(j.JSON))
	}
	return native
}

func goWorker(ctx context.Context, cfg client.Config, req request) (err error) {
	settings, r := worker.Config{Client: cfg}, handlers(req)
	if req.Token == "" {
		if settings, err = worker.ConfigFromEnv(); err != nil {
			return err
		}
	}
	if req.Waits {
		addWaitHandlers(r)
	}
	if req.Prefix != "" {
		worker.HandleResult(r, req.Prefix, func(_ context.Context, j *worker.Job[any]) (any, error) {
			return j.Operation, nil
		})
	}
	for i := range req.Offers {
		worker.Handle(r, "op"+strconv.Itoa(i), func(context.Context, *worker.Job[any]) error {
			return nil
		})
	}
	announce := func(next worker.HandlerFunc) worker.HandlerFunc {
		return func(ctx context.Context, t *worker.Task) (client.Payload, error) {
			if t.Operation == "doomed" {
				emit(event{ID: t.ID, State: "middleware"})
			}
			return next(ctx, t)
		}
	}
	if req.BrokenTracer {
		settings.Client.TracerProvider = brokenProvider{}
	}
	w, err := worker.New(worker.Config{
		HealthListen: settings.HealthListen, Middleware: []worker.Middleware{announce},
		OnFailure: failureHook, ChildToken: settings.ChildToken,
		Client: settings.Client, Cell: req.Cell, Name: req.Name, Slots: req.Slots,
		LeaseDuration: seconds(req.Lease), DrainTimeout: seconds(req.Drain), StopGrace: patience,
		StopAtLeaseEnd: req.StopAtLeaseEnd, TimeoutGrace: seconds(req.TimeoutGrace),
	}, r)
	if err != nil {
		return err
	}
	return w.Run(ctx)
}

func failureHook(_ context.Context, f worker.Failure) {
	switch f.Task.Operation {
	case "doomed", "fail_once", "draft":
		emit(event{ID: f.Task.ID, State: map[bool]string{true: "final", false: "retry"}[f.Final]})
	case "hook_throws":
		panic("a broken hook")
	case "hook_hangs":
		select {}
	}
}

// handlers returns the operations that every driver's worker offers.
func handlers(req request) *worker.Registry {
	r := worker.NewRegistry()
	echo := func(_ context.Context, t *worker.Task) (client.Payload, error) {
		return t.Payload, nil
	}
	if err := r.Add("echo", echo); err != nil {
		panic(err)
	}
	worker.HandleResult(r, "add_one", func(_ context.Context, j *worker.Job[int64]) (any, error) {
		return j.Args + 1, nil
	})
	worker.HandleResult(r, "attempt", func(_ context.Context, j *worker.Job[any]) (any, error) {
		return j.Attempt, nil
	})
	worker.HandleResult(r, "whose", func(ctx context.Context, j *worker.Job[any]) (any, error) {
		return []any{j.Tenant, j.Labels}, worker.Use(ctx, "tokens", 812)
	})
	worker.HandleResult(r, "fill", func(_ context.Context, j *worker.Job[int]) (any, error) {
		return strings.Repeat("x", j.Args), nil
	})
	worker.HandleOperation(r, returning, returnValue)
	worker.Handle(r, "fail_once", failOnce)
	for _, operation := range tracerFaults {
		worker.Handle(r, operation, func(context.Context, *worker.Job[any]) error { return nil })
	}
	for _, operation := range hookFaults {
		worker.Handle(r, operation, chatty)
	}
	worker.Handle(r, "chatty", chatty)
	worker.HandleResult(r, "context", func(_ context.Context, j *worker.Job[any]) (any, error) {
		return []any{j.Sequence, j.FireTime.Unix()}, nil
	})
	worker.Handle(r, "parent", req.parent)
	worker.Handle(r, "hold", hold)
	// In the other languages, block also keeps its thread or event loop to itself.
	for _, operation := range []string{"block", "hang"} {
		worker.Handle(r, operation, func(ctx context.Context, j *worker.Job[string]) error {
			return hold(context.WithoutCancel(ctx), j)
		})
	}
	worker.HandleResult(r, "crash_once", crashOnce)
	worker.Handle(r, "draft", draft)
	worker.Handle(r, "count", count)
	worker.Handle(r, "pages", pages)
	worker.HandleOperation(r, defined, func(_ context.Context, j *worker.Job[int]) (int, error) {
		if !j.LastAttempt {
			return 0, errors.New("not yet")
		}
		return j.Args + 1, nil
	})
	worker.Handle(r, "doomed", func(_ context.Context, j *worker.Job[bool]) error {
		cause := errors.New("out of paper")
		if j.Args {
			cause = worker.Fatal(cause)
		}
		return fmt.Errorf("cannot print: %w", cause)
	})
	return r
}

// chatty logs, and then ends in the way that the payload names.
func chatty(_ context.Context, j *worker.Job[string]) error {
	for i := 0; j.Args == "flood" && i < 100; i++ {
		j.Logger().Info(strings.Repeat("🦀", 100))
	}
	j.Logger().Info("größe 7")
	if j.Args == "keep" {
		j.KeepLog()
	} else if j.Args != "succeed" {
		return worker.Fatal(errors.New("out of paper"))
	}
	return nil
}

// parent adds the same job to its batch in every attempt, and fails all but the last.
func (req request) parent(ctx context.Context, j *worker.Job[any]) error {
	c, err := client.New(client.Config{Addr: req.ChildAddr, Token: client.Token(req.ChildToken)})
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Submit(ctx,
		j.Child(client.Job{Operation: "attempt", IdempotencyKey: "child-of-" + j.ID}))
	if err == nil && !j.LastAttempt {
		err = errors.New("once more")
	}
	return err
}

// crashOnce exits right after storing a checkpoint, which the next attempt returns.
func crashOnce(ctx context.Context, j *worker.Job[any]) (client.Payload, error) {
	if j.LastCheckpoint.IsZero() && j.Checkpoint(ctx, []any{"größe", 7}) == nil {
		os.Exit(crashCode)
	}
	return j.LastCheckpoint, nil
}

// count iterates until the file named in the payload exists.
func count(ctx context.Context, j *worker.Job[string]) error {
	first := true
	return worker.Iterate(ctx, j.Task, 0, func(ctx context.Context, n int) (int, bool, error) {
		if first {
			emit(event{ID: j.ID, State: map[bool]string{true: "started", false: "resumed"}[n == 0]})
		}
		first = false
		_, missing := os.Stat(j.Args)
		return n + 1, missing == nil, client.Pause(ctx, 20*time.Millisecond)
	})
}

// pages makes one call in each of as many steps as the payload says.
func pages(ctx context.Context, j *worker.Job[int]) error {
	return worker.Iterate(ctx, j.Task, 1, func(ctx context.Context, n int) (int, bool, error) {
		emit(event{ID: j.ID, State: "called"})
		return n + 1, n == j.Args, worker.Use(ctx, "calls", 1)
	})
}

// draft always fails. Its first step uses no tokens, and completes only in the last attempt.
func draft(ctx context.Context, j *worker.Job[any]) error {
	return worker.Iterate(ctx, j.Task, 0, func(ctx context.Context, n int) (int, bool, error) {
		if n == 0 && j.LastAttempt {
			return 1, false, worker.Use(ctx, "tokens", 0)
		}
		worker.Progress(ctx, 0.5, "")
		return 0, false, errors.New("out of paper")
	})
}

// failOnce ends the first attempt in the way that the payload names.
func failOnce(_ context.Context, j *worker.Job[string]) error {
	if j.Attempt > 1 {
		return nil
	}
	err := errors.New("out of paper")
	return map[string]error{
		"error": err, "fatal": worker.Fatal(err),
		"retry_after": worker.RetryAfter(err, time.Hour), "snooze": worker.Snooze(time.Millisecond),
	}[j.Args]
}

// hold runs until the file named in the payload exists, or until it is stopped.
func hold(ctx context.Context, j *worker.Job[string]) error {
	j.Logger().Info("holding")
	emit(event{ID: j.ID, State: "started"})
	worker.Progress(ctx, 0.25, "größe 1/4")
	for {
		if _, err := os.Stat(j.Args); err == nil {
			return nil
		}
		if err := client.Pause(ctx, 20*time.Millisecond); err != nil {
			emit(event{ID: j.ID, State: map[error]string{
				worker.ErrCancelled: "cancelled", worker.ErrTimedOut: "timed_out",
				worker.ErrLeaseLost: "lease_lost", worker.ErrShutdown: "shutdown",
			}[err]})
			return err
		}
	}
}

func submitted(s client.Submitted, err error) event {
	if e := client.AsError(err); e != nil {
		return event{
			Code: e.Code.String(), Reason: e.Reason, Field: e.Field, Existing: e.ExistingJobID,
			Message: e.Message, RetryAfter: e.RetryAfter.Seconds(), Unknown: e.Unknown,
		}
	}
	return event{ID: s.ID, Duplicate: s.Duplicate, Replaced: s.ReplacedID}
}

func described(j *fairleadv1.Job, err error) event {
	if err != nil {
		return submitted(client.Submitted{}, err)
	}
	return event{
		ID: j.GetId(), State: stateOf(j), Result: j.GetResult().GetJson(),
		Fraction: j.GetProgress().GetFraction(), Text: j.GetProgress().GetText(),
	}
}

func stateOf(j *fairleadv1.Job) string {
	return strings.ToLower(strings.TrimPrefix(j.GetState().String(), "JOB_STATE_"))
}

func emit(e event) {
	if err := json.NewEncoder(os.Stdout).Encode(e); err != nil {
		panic(err)
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func each[A, B any](list []A, f func(A) B) (mapped []B) {
	for _, a := range list {
		mapped = append(mapped, f(a))
	}
	return mapped
}
