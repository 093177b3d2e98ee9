package users

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/ledger"
)

const (
	resourceCalls = "calls"
	// checkpointWaitMax is when Task.Checkpoint gives up waiting for the disk, less a margin.
	checkpointWaitMax = 9 * time.Second
	// stuckTime is how long a handler ignores its timeout, which is longer than its worker waits.
	stuckTime = 16 * time.Second
	// providerPause is the wait that a throttling provider asks for.
	providerPause = 500 * time.Millisecond
)

// errPanic makes the handler panic, once its run is recorded.
var errPanic = errors.New("the handler has a bug")

// A cursor is a checkpoint.
type cursor struct {
	Step   int
	Draft  int
	Secret string
}

// An attempt is one call of a handler.
type attempt struct {
	*run
	order   *order
	task    *worker.Task
	process *process
	// earlier is the number of runs that the job has had.
	earlier int
	record  ledger.Run
}

// handle is the handler of every operation.
func (r *run) handle(ctx context.Context, p *process, task *worker.Task) (client.Payload, error) {
	if p.diedAt() > 0 {
		return client.Payload{}, worker.ErrShutdown
	}
	if task.Operation == opTick {
		return client.Payload{}, r.tick(task)
	}

	a := &attempt{run: r, order: r.orders[nameIn(task.Payload)], task: task, process: p}
	a.record = ledger.Run{
		Begin: r.Now(), Worker: p.name, ID: task.ID, Tenant: task.Tenant,
		Operation: task.Operation, Payload: digest(task.Payload), Attempt: task.Attempt,
	}
	if a.order == nil {
		r.Update(func(h *ledger.History) { h.Strays = append(h.Strays, a.record) })
		return client.Payload{}, nil
	}
	r.UpdateJob(a.order.Name, func(j *ledger.Job) { a.earlier = len(j.Runs) })

	result, err := a.perform(ctx)
	a.finish(ctx, err)
	if errors.Is(err, errPanic) {
		panic(err)
	}
	return result, err
}

func (a *attempt) perform(ctx context.Context) (client.Payload, error) {
	o, at := a.order, cursor{Secret: secret(inCheckpoint, a.order.Tenant)}
	if !a.task.LastCheckpoint.IsZero() {
		if err := a.task.LastCheckpoint.Decode(&at); err != nil {
			at.Step = -1 // the ledger reports it
		}
	}
	a.record.Resumed, a.record.Reached = at.Step, at.Step

	var err error
	if o.Iterates {
		err = worker.Iterate(ctx, a.task, at,
			func(ctx context.Context, c cursor) (cursor, bool, error) {
				err := a.step(ctx)
				c.Step++
				return c, c.Step >= o.steps, err
			})
	}
	for !o.Iterates && err == nil && a.record.Reached < o.steps {
		if err = a.step(ctx); err == nil && o.checkpoints {
			at.Step = a.record.Reached
			err = a.checkpoint(ctx, at)
		}
	}
	if err != nil {
		return client.Payload{}, err
	}

	a.signal(a.tenants[o.Tenant], returning)
	result := content(fmt.Sprint(o.Name, "/", a.task.Attempt), secret(inResult, o.Tenant),
		o.resultBytes)
	a.record.Ending, a.record.Result = ledger.Returned, digest(result)
	return result, nil
}

// unlucky reports whether the job's own mishap is due.
func (a *attempt) unlucky() bool {
	o := a.order
	if o.mishap == rejected && a.Now() > Length {
		return false // excused rejections would go on for a day
	}
	return o.mishap != unharmed && a.earlier < o.mishaps &&
		a.record.Reached-a.record.Resumed == o.stride
}

// step calls the provider once.
func (a *attempt) step(ctx context.Context) error {
	o := a.order
	for _, t := range a.plan.troubles {
		affected := t.affects(a.tenants[o.Tenant]) && !o.Poison && o.mishap != sticks
		if now := a.Now(); !affected || now < t.Begin || now > t.End {
			continue
		}
		a.Count("the provider " + string(t.mishap))
		if t.mishap != hangs {
			return a.suffer(ctx, t.mishap, providerPause)
		}
		a.sleepUntil(ctx, t.End)
	}
	if ctx.Err() == nil && a.unlucky() {
		a.Count("a job " + string(o.mishap))
		if o.checkpoints && o.stride == 0 {
			// It stores something new in every run without getting any further.
			draft := cursor{Step: a.record.Reached, Draft: a.task.Attempt}
			if err := a.checkpoint(ctx, draft); err != nil {
				return err
			}
		}
		return a.suffer(ctx, o.mishap, o.pause)
	}
	if !sleep(ctx, o.stepTime) {
		return context.Cause(ctx)
	}

	if err := worker.Use(ctx, resourceCalls, 1); err != nil {
		return err
	}
	a.record.Calls = append(a.record.Calls, a.Now())
	a.record.Reached++
	if o.steps > 1 {
		worker.Progress(ctx, float64(a.record.Reached)/float64(o.steps),
			secret(inProgress, o.Tenant))
	}
	return nil
}

// suffer returns the error with which a mishap ends the run.
func (a *attempt) suffer(ctx context.Context, m mishap, pause time.Duration) error {
	err := fmt.Errorf("attempt %d %s", a.task.Attempt, m)
	switch m {
	case fails, unharmed:
		a.record.Ending = ledger.Erred
		return err
	case panics:
		a.record.Ending = ledger.Erred
		return errPanic
	case givesUp:
		a.record.Ending = ledger.Fatal
		return worker.Fatal(err)
	case snoozes:
		a.record.Ending, a.record.Pause = ledger.Snoozed, pause
		return worker.Snooze(pause)
	case rejected:
		a.record.Ending, a.record.Pause = ledger.Throttled, pause
		return worker.RetryAfter(err, pause)
	case crashes:
		a.process.kill(poisonRecovery)
	case sticks:
		sleep(context.WithoutCancel(ctx), a.order.Timeout+stuckTime)
	case strays:
		return a.stray(ctx)
	case lingers:
		a.process.deploy()
	case hangs:
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

// stray completes the job's first attempt without a network, once another worker has begun the
// second. That one lasts until the first worker has had time to report.
func (a *attempt) stray(ctx context.Context) error {
	a.record.Reached = a.order.steps
	if _, again := a.strayed.LoadOrStore(a.order.Name, false); again {
		a.strayed.Store(a.order.Name, true)
		sleep(ctx, machineRecovery)
		return context.Cause(ctx)
	}

	a.process.cutOff(func() {
		for end := a.Now() + patience; a.Now() < end && sleep(ctx, pollEvery/10); {
			if a.strayed.CompareAndSwap(a.order.Name, true, false) {
				return
			}
		}
	})
	return nil
}

func (a *attempt) checkpoint(ctx context.Context, at cursor) error {
	if a.unlucky() {
		a.signal(a.tenants[a.order.Tenant], checkpointing) // the next attempt will need this one
	}
	c := ledger.Checkpoint{Begin: a.Now(), Cursor: at.Step}
	err := a.task.Checkpoint(ctx, at)
	c.End = a.Now()
	c.Confirmed = err == nil && c.End-c.Begin < checkpointWaitMax && a.process.diedAt() == 0
	a.record.Checkpoints = append(a.record.Checkpoints, c)
	return err
}

// finish records the run.
func (a *attempt) finish(ctx context.Context, err error) {
	r := &a.record
	r.End = a.Now()
	switch died := a.process.diedAt(); {
	case died > 0:
		r.End, r.Ending = max(r.Begin, died), ledger.Killed
	case r.Ending != "":
		r.Overtaken = ctx.Err() != nil
	case errors.Is(err, worker.ErrYield):
		r.Ending, r.Overtaken = ledger.Yielded, ctx.Err() != nil
	case errors.Is(err, worker.ErrTimedOut):
		r.Ending = ledger.TimedOut
	default:
		r.Ending = ledger.Interrupted
	}
	a.UpdateJob(a.order.Name, func(j *ledger.Job) { j.Runs = append(j.Runs, *r) })
	a.Count("a run " + string(r.Ending))
}

// tick is the handler of schedules.
func (r *run) tick(task *worker.Task) error {
	fireTime, err := time.Parse(time.RFC3339, task.Labels[labelFireTime])
	if err != nil {
		return worker.Fatal(err)
	}
	f := ledger.Firing{At: r.Now(), FireTime: r.At(fireTime), ID: task.ID}
	r.Update(func(h *ledger.History) {
		s := h.Schedules[task.Tenant]
		s.Firings = append(s.Firings, f)
	})
	return nil
}
