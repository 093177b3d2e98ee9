package replica

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
)

// leadership is one period of leading, from Lead to Follow or Close. Its mutex is held while such a
// period begins or ends.
type leadership struct {
	mu      sync.Mutex
	stop    context.CancelCauseFunc // nil on a follower
	stopped chan struct{}
	closed  bool
	id      uint64 // random and nonzero; identifies the proposer in its entries
}

// Lead starts serving on a log whose entries have all been applied here. It may be called again
// after Follow, and returns ErrStopping after Close. If this machine's clock is behind the log's
// time, the cell continues from the log's time. Every live lease gets a full grace period, because
// the time of its last extension is unknown.
func (r *Replica) Lead(log Log) error {
	r.leadership.mu.Lock()
	defer r.leadership.mu.Unlock()
	if r.leadership.closed {
		return ErrStopping
	}
	if r.Leading() {
		panic("cellserver: Lead while leading")
	}
	if r.Term() == 0 {
		r.rewindClock()
	}

	//nolint:forbidigo // the loop outlives this call and ends with Follow
	ctx, cancel := context.WithCancelCause(context.Background())
	err := r.beforeLead(ctx)
	if err == nil {
		err = r.makeLeader(ctx, r.review, func(lead *leader.Leader) { r.beginTerm(lead, log) })
	}
	if err != nil {
		cancel(err)
		return err
	}
	stopped := make(chan struct{})
	r.leadership.stop, r.leadership.stopped, r.leadership.id = cancel, stopped, rand.Uint64()|1
	go func() {
		defer close(stopped)
		var background sync.WaitGroup
		for _, h := range r.hooks {
			if h.Run != nil {
				background.Go(func() { h.Run(ctx) })
			}
		}
		r.run(ctx)
		background.Wait()
	}()
	return nil
}

// beginTerm installs a new leader and starts accepting calls. The caller holds mu.
func (r *Replica) beginTerm(lead *leader.Leader, log Log) {
	r.lead, r.log, r.stale, r.rejected = lead, log, nil, 0
	r.accepted, r.ended = r.state.Totals()
	r.passed = r.state.Passed()
	r.outages.begin(r.lastServedLocked(), r.Now())
	r.unapplied.reset()
	r.commits.reset()
	r.responses.reset()
	r.inbox.Lock()
	r.inbox.closed, r.inbox.inFlight = nil, false
	r.inbox.Unlock()
	r.term.Add(1)
}

// leaderBuildStep is the number of tenants and jobs that a new leader loads per hold of the lock.
const leaderBuildStep = 128

// errOvertaken means that the state changed while a leader was being built from it.
var errOvertaken = errors.New(
	"another leader's entry arrived while this replica was taking leadership")

// makeLeader builds a leader from the state. That takes seconds in a large cell, so it holds the
// lock in short steps. It calls review for every tenant and install at the end, both with the lock
// held. It returns errOvertaken if the state changes in the meantime.
func (r *Replica) makeLeader(
	ctx context.Context, review func(*engine.Tenant), install func(*leader.Leader),
) error {
	r.watchDisk() // the first entry has limits that depend on it
	r.mu.Lock()
	state, index := r.state, r.state.Index()
	filling, err := leader.Begin(r.cfg.Leader, state, r.advanceClock(state.Time()))
	r.mu.Unlock()
	if err != nil {
		return err
	}

	reviewed := 0
	return r.mu.scan(ctx, func() (more bool, err error) {
		if r.state != state || state.Index() != index {
			return false, errOvertaken
		}

		// A step loads at most this many tenants, so the last step has reviewed them all.
		for end := min(reviewed+leaderBuildStep, state.TenantCount()); reviewed < end; reviewed++ {
			review(state.TenantAt(reviewed))
		}

		lead, err := filling.Step(r.Now(), leaderBuildStep)
		if lead != nil {
			lead.RaiseLevel(r.cfg.Leader.Level) // the level may have risen since Begin
			if d := r.disk.Load(); d != nil {
				lead.SetUsableDisk(d.usable)
			}
			r.leaderBuilt(lead)
			install(lead)
		}
		return lead == nil, err
	})
}

// Follow stops leading and continues to apply entries. It waits for the outcome of the entries in
// flight, and fails all other calls with ErrNotLeading. It does nothing on a follower.
func (r *Replica) Follow() { r.stepDown(ErrNotLeading, false) }

// Close stops leading permanently. It waits for the outcome of the entries in flight, and fails all
// other calls with ErrStopping. The log's owner closes the log afterwards. Close may be called
// repeatedly.
func (r *Replica) Close() { r.stepDown(ErrStopping, true) }

func (r *Replica) stepDown(why error, closing bool) {
	r.leadership.mu.Lock()
	defer r.leadership.mu.Unlock()
	r.leadership.closed = r.leadership.closed || closing

	if r.leadership.stop == nil {
		if closing {
			r.inbox.Lock()
			r.inbox.closed = why
			r.inbox.Unlock()
		}
		return
	}

	r.leadership.stop(why)
	<-r.leadership.stopped
	r.leadership.stop = nil
	r.draining.Store(false) // the control plane tells the next leader
}

// shutDown waits for the entries in flight and then fails every call with why.
func (r *Replica) shutDown(ctx context.Context, inFlight *pipeline, why error) {
	for len(inFlight.entries) > 0 {
		r.awaitOldest(ctx, inFlight)
	}

	r.inbox.Lock()
	r.inbox.closed = why
	calls := r.inbox.calls
	r.inbox.calls, r.inbox.abandoned = nil, nil
	r.inbox.Unlock()
	r.mu.Lock()
	var done []*leader.Call
	if r.lead != nil {
		// Calls of a lost entry must not get why, which says nothing was done.
		done = r.failStaleCalls()
		done = append(done, correctErrors(r.lead.Failed(why), why)...)
		r.recordStopLocked()
		r.endTerm()
	}

	for _, c := range calls {
		c.Err = why
	}

	r.mu.Unlock()
	finish(done)
	finish(calls)
}

// loseLeadership ends a leadership before Follow is called, which then has nothing left to do. The
// outcome of any entry in flight is unknown.
func (r *Replica) loseLeadership() []*leader.Call {
	r.cfg.Logger.Warn("lost leadership of the cell; failing open calls")
	r.inbox.Lock()
	r.inbox.closed = ErrNotLeading
	r.inbox.Unlock()
	why := ErrNotLeading
	if r.lead.InFlight() {
		why = errUnconfirmed
	}
	done := correctErrors(r.lead.Failed(why), ErrNotLeading)
	r.endTerm()
	return done
}

// endTerm drops the leader, whose calls have already ended.
func (r *Replica) endTerm() {
	r.lead, r.stale = nil, nil
	r.term.Add(1)
	r.lostLead()
}

// correctErrors adjusts the single error that a leader gave to all of its calls. A poll that was
// only waiting gets why, which says that nothing was done, regardless of the outcome of the entry
// in flight. A call that was partly applied must never get such an error.
func correctErrors(done []*leader.Call, why error) []*leader.Call {
	for _, c := range done {
		switch {
		case c.Waited():
			c.Err = why
		case errors.Is(c.Err, ErrNotLeading) || errors.Is(c.Err, ErrStopping):
			if partlyApplied(c) {
				c.Err = errUnconfirmed
			}
		}
	}
	return done
}

// partlyApplied reports whether part of an unfinished call was applied.
func partlyApplied(c *leader.Call) bool {
	var results []engine.Result
	switch {
	case c.Submit != nil:
		results = c.Submit.Results
	case c.Report != nil:
		results = c.Report.Results
	case c.Bulk != nil:
		results = c.Bulk.Results
	}

	return slices.ContainsFunc(results, func(r engine.Result) bool {
		return r.Err == nil &&
			r.State != 0 && !r.Duplicate
	})
}
