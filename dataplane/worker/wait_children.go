package worker

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// A fan-out holds at most this many unsent children, and about this many bytes of payloads.
	childrenHeldMax   = 2_000
	childrenHeldBytes = 4 << 20
	// childBatchRetention is the shortest. The cell keeps the batch while its parent may run.
	childBatchRetention = time.Minute
	// A parent snoozes if a limit rejects a child for at most capacityDelayMax.
	capacityDelayMin, capacityDelayMax = time.Second, time.Minute
)

// WaitFor submits the job's children, and gives up its slot until all of them have finished, with
// any outcome. Return its error from the handler, as for [Task.Wait]:
//
//	pages, err := task.WaitFor(ctx, "pages", func(submit func(client.Job) error) error {
//		for _, page := range listPages(task.Tenant) {
//			if err := submit(SyncPage.Job(page)); err != nil {
//				return err
//			}
//		}
//		return nil
//	})
//	if err != nil {
//		return err
//	}
//
// The children get the task's tenant and class, and are cancelled with it. They are sent in bulk,
// so an error of submit may be an earlier child's. submit must not be called concurrently, and a
// job's payload and maps must not change afterward.
//
// The function children is called again only if a run ends before all are submitted. A child
// without an idempotency key gets one from its operation and payload, so make the same payloads in
// each run, in any order. If the tenant's backlog is full or its rate limit is reached, the job
// snoozes and then continues. An invalid child is a [Fatal] error.
//
// The API key needs the scope submit; see [Config.ChildToken].
func (t *Task) WaitFor(
	ctx context.Context, name string, children func(submit func(client.Job) error) error,
	options ...WaitOption,
) (Waited, error) {
	o := waitOptionsOf(options)
	if o.hasTargets {
		return Waited{}, Fatal(cell.Invalidf("wait", "pass ForJobs and ForBatches to Wait",
			"%.80q has children, and cannot name other jobs", name))
	}

	record, err := t.findWait(name, waitsForChildren)
	if err != nil {
		return Waited{}, err
	}
	if hasEnded(record) {
		return t.waited(record), nil
	}

	wait := &pb.Wait{Name: name, BatchIds: []string{t.childBatch(name)}, Timeout: o.timeout}
	if err := checkWait(wait); err != nil {
		return Waited{}, Fatal(err)
	}

	if record == nil {
		f := &fanOut{task: t, name: name, batch: t.childBatch(name), seen: map[childDigest]int{}}
		if err := f.run(ctx, children); err != nil {
			return Waited{}, err
		}
	}
	return Waited{}, t.waits.endRun(waitError(wait))
}

// childDigest identifies a child's operation and payload within one wait of one job.
type childDigest [16]byte

// fanOut submits the children of one wait.
type fanOut struct {
	task        *Task
	name, batch string
	client      *client.Client // nil in Execute

	seen      map[childDigest]int // how many equal children there were
	held      []client.Job
	derived   []bool // for each held child, whether its idempotency key is from deriveKey
	heldBytes int
	err       error // the first error, which stands even if the caller's function drops it
}

func (f *fanOut) run(ctx context.Context, children func(func(client.Job) error) error) (err error) {
	if f.client, err = f.task.childClient(); err != nil {
		return err
	}

	// The caller's context need not descend from the handler's.
	ctx = context.WithValue(ctx, sdkrpc.ParentJobKey{}, f.task.ID)
	ctx = context.WithValue(ctx, sdkrpc.StopAtLimitKey{}, true)
	if f.client != nil {
		batch := client.Batch{ID: f.batch, Class: f.task.Class, Retention: childBatchRetention}
		if _, err := f.client.CreateBatch(ctx, batch); err != nil {
			return f.rejected(err)
		}
	}

	err = children(func(job client.Job) error {
		if f.err == nil {
			f.err = f.add(ctx, job)
		}
		return f.err
	})
	if err := cmp.Or(f.err, err); err != nil {
		return err
	}
	return f.flush(ctx)
}

func (f *fanOut) add(ctx context.Context, job client.Job) error {
	if err := job.Payload.Err(); err != nil {
		return Fatal(f.describe(err))
	}
	if job.BatchID != "" {
		return Fatal(f.describe(cell.Invalidf("job.batch_id",
			"leave it out, because the children of a wait have their own batch",
			"is %.80q", job.BatchID)))
	}

	derived := job.IdempotencyKey == ""
	if derived {
		job.IdempotencyKey = f.deriveKey(&job)
	}
	job.BatchID, job.Class = f.batch, cmp.Or(job.Class, f.task.Class)

	f.held, f.derived = append(f.held, job), append(f.derived, derived)
	f.heldBytes += len(job.Payload.Body())
	if len(f.held) < childrenHeldMax && f.heldBytes < childrenHeldBytes {
		return nil
	}
	return f.flush(ctx)
}

// deriveKey returns an idempotency key that does not depend on the order of the children. A job's
// runs may span a deployment, so the derivation must not change.
func (f *fanOut) deriveKey(job *client.Job) string {
	hash := sha256.New()
	fmt.Fprintf(hash, "%s\n%s\n", f.batch, job.Operation)
	hash.Write(job.Payload.Body())

	digest := childDigest(hash.Sum(nil))
	f.seen[digest]++
	return "wait:" + hex.EncodeToString(digest[:]) + ":" + strconv.Itoa(f.seen[digest])
}

// flush submits the held children.
func (f *fanOut) flush(ctx context.Context) error {
	defer func() { f.held, f.derived, f.heldBytes = nil, nil, 0 }()
	if f.client == nil {
		f.task.waits.collect(f.held)
		return nil
	}

	for len(f.held) > 0 {
		results, err := f.client.SubmitAll(ctx, f.held)
		if results == nil {
			return f.rejected(err)
		}
		if err := f.settle(results); err != nil {
			return f.rejected(err)
		}
	}
	return nil
}

// settle returns the rejection that ends the run, if any. Otherwise it keeps the children to send
// again: those behind a child of their sequence that turned out to exist.
func (f *fanOut) settle(results []client.BatchResult) error {
	var limited, behind error
	kept := 0
	for i, r := range results {
		switch {
		case r.Err == nil:
		case f.derived[i] && client.AsError(r.Err).Reason == "KEY_TAKEN":
			// An earlier run submitted this child with other options, such as a label.
		case capacityDelay(r.Err) > 0:
			limited = cmp.Or(limited, r.Err)
		case errors.Is(r.Err, client.ErrAborted):
			behind = r.Err
			f.held[kept], f.derived[kept] = f.held[i], f.derived[i]
			kept++
		default:
			return r.Err
		}
	}

	if kept == len(results) {
		return behind // another round would change nothing
	}
	f.held, f.derived = f.held[:kept], f.derived[:kept]
	return limited
}

// capacityDelay returns how long to snooze after err, or 0 if err is no limit that passes soon.
func capacityDelay(err error) time.Duration {
	e := client.AsError(err)
	if e.Limit == "" || e.RetryAfter <= 0 || e.RetryAfter > capacityDelayMax {
		return 0
	}
	return max(e.RetryAfter, capacityDelayMin)
}

// rejected converts an error of the client to the one that the handler returns.
func (f *fanOut) rejected(err error) error {
	if delay := capacityDelay(err); delay > 0 {
		// The parent's slot may be the only one in which the backlog can drain.
		why := fmt.Errorf("%w for capacity", ErrWaiting)
		return f.task.waits.endRun(&outcomeError{err: why, snooze: true, delay: delay})
	}

	if errors.Is(err, client.ErrInvalid) || client.AsError(err).Reason == "BATCH_CLASS" {
		return Fatal(f.describe(err))
	}
	return f.describe(withScopeAdvice(err))
}

func (f *fanOut) describe(err error) error {
	return fmt.Errorf("cannot submit the children of %q: %w", f.name, err)
}

// withScopeAdvice explains a rejection of the worker's API key, which may have only the scope work.
func withScopeAdvice(err error) error {
	if !errors.Is(err, client.ErrDenied) {
		return err
	}
	return fmt.Errorf("%w; the worker's API key needs the scope submit to submit children, and "+
		"read to read their results", err)
}

// childClient returns a client for the task's tenant, or nil in [Execute].
func (t *Task) childClient() (*client.Client, error) {
	s := t.checkpoints.session
	if s == nil {
		return nil, nil
	}

	c, err := s.childClient.get(s.cfg)
	if err != nil {
		return nil, fmt.Errorf("cannot connect for the children of a wait: %w", err)
	}
	return c.ForTenant(t.Tenant), nil
}

// lazyClient is the client that a session's waits share. Most workers never need one.
type lazyClient struct {
	once   sync.Once
	client *client.Client
	err    error
}

func (l *lazyClient) get(cfg Config) (*client.Client, error) {
	l.once.Do(func() {
		connection := cfg.Client
		connection.Token, connection.Cell = cmp.Or(cfg.ChildToken, connection.Token), ""
		l.client, l.err = client.New(connection)
	})
	return l.client, l.err
}

// close also keeps an abandoned handler from connecting later.
func (l *lazyClient) close() {
	l.once.Do(func() { l.err = client.ErrClosed })
	if l.client != nil {
		l.client.Close()
	}
}
