package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
)

// This file makes a handler wait for its call, so that no change is acknowledged before it is
// committed.
//
// Do puts the call into the inbox and blocks until finish closes the call's channel. Suppose that
// the call submits one job. It can finish in three ways:
//
//   - The job is new. pipeline.go proposes an entry with it, and apply.go finishes the call once
//     that entry is committed and applied.
//   - The job is rejected or is a duplicate, which may need no entry. The result then comes from
//     the leader's memory, so the handler calls ConfirmRejection before it replies.
//   - The replica loses its leadership, and the call finishes with an error. If the entry was
//     already proposed, it may still be committed, so the outcome is unknown.

// waiter is the owner of a call: a handler that waits for it.
type waiter struct {
	done  chan struct{}
	began time.Time
}

func newWaiter() *waiter { return &waiter{done: make(chan struct{}), began: time.Now()} }

// Do passes a call to the leader and waits for it to finish. If ctx is done first, Do returns ctx's
// error. The call's outcome is then unknown, and its results must not be read.
func (r *Replica) Do(ctx context.Context, c *leader.Call) error {
	if err := r.authorize(ctx); err != nil {
		return err
	}

	w := newWaiter()
	c.Owner = w
	r.inbox.Lock()

	if err := r.inbox.closed; err != nil {
		r.inbox.Unlock()
		return err
	}

	r.inbox.calls = append(r.inbox.calls, c)
	wakes := r.wakesLocked(c)
	r.inbox.Unlock()
	if wakes {
		r.signal()
	}

	if c.Submit != nil {
		r.submitted.Store(w.began.UnixNano())
	}

	select {
	case <-w.done:
		if c.Submit != nil || c.Report != nil {
			now := time.Now()
			r.responses.add(now, now.Sub(w.began))
		}
		if c.Poll == nil || ctx.Err() == nil {
			return c.Err
		}
	case <-ctx.Done():
	}

	if c.Poll != nil {
		r.inbox.Lock()
		r.inbox.abandoned = append(r.inbox.abandoned, c)
		r.inbox.Unlock()
		r.signal()
	}
	if c.Submit != nil {
		r.dropIfStalled(c)
	}
	return ctx.Err()
}

// stalledAfter is how long a call must have been in the inbox for the log to count as stalled.
const stalledAfter = 5 * time.Second

// dropIfStalled removes an abandoned submission from the inbox of a stalled log. A sole voter waits
// minutes for its disk, and each retry of a caller would otherwise add a copy of its payloads.
func (r *Replica) dropIfStalled(c *leader.Call) {
	r.inbox.Lock()
	defer r.inbox.Unlock()
	if len(r.inbox.calls) == 0 {
		return
	}

	oldest, ok := r.inbox.calls[0].Owner.(*waiter)
	if !ok || time.Since(oldest.began) < stalledAfter {
		return
	}
	if i := slices.Index(r.inbox.calls, c); i >= 0 {
		r.inbox.calls = slices.Delete(r.inbox.calls, i, i+1)
	}
}

// SinceSubmission returns about how long ago a caller last submitted jobs. It takes no lock.
func (r *Replica) SinceSubmission() time.Duration {
	return time.Since(time.Unix(0, r.submitted.Load())).Abs() // the clock may have been set back
}

func (r *Replica) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func finish(calls []*leader.Call) {
	for _, c := range calls {
		if w, ok := c.Owner.(*waiter); ok {
			close(w.done)
		}
	}
}

// Piggyback is Do for a call that can wait. The call joins the next entry, and triggers an entry of
// its own only after patience. It needs no context, because every call ends with the leadership.
func (r *Replica) Piggyback(c *leader.Call, patience time.Duration) error {
	w := newWaiter()
	c.Owner = w
	r.inbox.Lock()
	err := r.inbox.closed
	if err == nil {
		r.inbox.calls = append(r.inbox.calls, c)
	}

	r.inbox.Unlock()
	if err != nil {
		return err
	}

	late := time.AfterFunc(patience, r.signal)
	defer late.Stop()
	<-w.done
	return c.Err
}

// Commit is Do for a call with a single result, and also returns that result's error. Rejections
// and duplicates need no log entry, so Commit confirms leadership for them.
func (r *Replica) Commit(ctx context.Context, c *leader.Call, result *engine.Result) error {
	term := r.Term()
	if err := r.Do(ctx, c); err != nil {
		return err
	}
	if result.Err != nil || result.Duplicate {
		if err := r.ConfirmRejection(ctx, term); err != nil {
			return err
		}
	}
	return result.Err
}

// ConfirmRejection is Confirm for a change that was answered without a log entry, such as a
// rejection or a duplicate. Part of the change may have been logged, so its error means that the
// outcome is unknown. term is the term in which the change began.
func (r *Replica) ConfirmRejection(ctx context.Context, term Term) error {
	if err := r.Confirm(ctx, term); err != nil {
		return fmt.Errorf("%w: %w", errUnconfirmed, err)
	}
	return nil
}

// Confirm checks with a quorum that this replica still leads in the given term.
func (r *Replica) Confirm(ctx context.Context, term Term) error {
	r.mu.RLock()
	log := r.log
	r.mu.RUnlock()
	if r.Term() != term {
		return ErrNotLeading
	}
	if err := log.Verify(ctx); err != nil {
		return err
	}
	if r.Term() != term {
		return ErrNotLeading
	}
	return nil
}

// Term identifies the current leadership, for Confirm and ConfirmRejection. It changes whenever
// this replica gains or loses leadership, and is unrelated to Raft's term.
func (r *Replica) Term() Term { return Term(r.term.Load()) }

// Term identifies one period of leading or following.
type Term uint64

// Leading reports whether the replica led during the term.
func (t Term) Leading() bool { return t%2 == 1 }
