package fairness

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/sched"
)

// TestReasonsAreTrue checks each waiting job's reason, with its numbers and time, against the
// model. The scheduler must ask to be woken by the earliest of those times.
func TestReasonsAreTrue(t *testing.T) {
	cases(t, 30, func(t *rapid.T) {
		w := mixed(t, quickConfig())
		looks := 0
		w.check = func() {
			looks++
			if looks%20 != 0 && len(w.waits) > 20 {
				return
			}
			asked := 0
			for id, j := range w.waits { // order-free: each for itself
				asked++
				if asked > 20 {
					break
				}
				why, ok := w.s.Query().Explain(w.now, id)
				if !ok {
					t.Fatalf("at %v: the scheduler does not know the waiting job %+v", w.now.Sub(epoch), j.Item)
				}
				if err := w.checkReason(j, why); err != nil {
					t.Fatalf("at %v: %+v waits because of %v: %v: %+v",
						w.now.Sub(epoch), j.Item, why.Reason, err, why)
				}
			}
		}
		w.runFor(200 * time.Millisecond)
	})
}

// checkReason checks one wait reason.
func (w *simulation) checkReason(j *job, why sched.Why) error {
	a, wake := w.books[j.Lane.Tenant], w.s.Wake(w.now)
	fails := func(wrong bool, format string, args ...any) error {
		if wrong {
			return fmt.Errorf(format, args...)
		}
		return nil
	}
	timed := func(at cell.Instant) error {
		if off := why.Next.Sub(at).Abs(); off > 2*time.Microsecond {
			return fmt.Errorf("it ends at %v, but its reason ends at %v",
				at.Sub(epoch), why.Next.Sub(epoch))
		}
		return fails(wake == 0 || wake > why.Next, "the scheduler wants to be woken at %v",
			wake.Sub(epoch))
	}
	switch why.Reason { //nolint:exhaustive // the scheduler gives none of the others
	case cause.NoWorker:
		elsewhere := slices.ContainsFunc(w.pools, func(p *pool) bool {
			return slices.Contains(p.ops, j.Operation)
		})
		return fails(w.offered(j) || why.Elsewhere != elsewhere || why.Groups != a.policy.Groups,
			"workers offer it, or its shard differs")
	case cause.ConcurrencyKey:
		for _, k := range j.Keys {
			if k.Key == why.Key {
				return fails(a.keys[k.Key] < k.Max || why.Value != a.keys[k.Key] ||
					why.Bound != k.Max, "%d of %d are held", a.keys[k.Key], k.Max)
			}
		}
		return fmt.Errorf("it has no such key")
	case cause.RunningCap:
		return fails(a.held < a.policy.RunningMax || why.Value != a.held ||
			why.Bound != a.policy.RunningMax, "%d are held", a.held)
	case cause.StartRate:
		s := a.policy.Starts
		if s.Jobs == 0 || int64(len(a.starts)) < s.Jobs {
			return fmt.Errorf("%d have started", len(a.starts))
		}
		return timed(a.starts[int64(len(a.starts))-s.Jobs].Add(s.Per))
	case cause.ComputeLimit, cause.OrganizationLimit:
		l := a.limit
		if why.Reason == cause.OrganizationLimit {
			l = a.org
		}
		if _, perhaps := l.blocks(w.now); !perhaps {
			return fmt.Errorf("its limit does not block")
		}
		return timed(epoch + cell.Instant(l.tag))
	case cause.OwnQueue:
		for _, o := range w.waits { // order-free: any will do
			if o != j && o.Lane == j.Lane {
				return nil
			}
		}
		return fmt.Errorf("it is alone in its lane")
	case cause.ClassSlots, cause.Reservation, cause.Turn:
		return fails(w.mayTake(j.Lane.Class.Index()) && w.free(j), "a slot is free for it")
	case cause.OperationHangs, cause.OperationFloods:
		return fails(why.Limited.Operation == "", "no operation is named")
	// Nothing is preempted, idle slots are lent immediately, and no lane migrates or is paused.
	case cause.Stopping, cause.HeldBack, cause.Kept, cause.Move,
		cause.Paused,
		cause.Throttled,
		cause.Budget:
		return fmt.Errorf("this reason cannot apply here")
	default:
		return fmt.Errorf("there is no such reason")
	}
}

func (w *simulation) offered(j *job) bool { return w.anyPool(j, func(*pool) bool { return true }) }

// free reports whether a slot is free that offers the job's operation.
func (w *simulation) free(j *job) bool {
	return w.anyPool(j, func(p *pool) bool { return p.busy < p.slots })
}

func (w *simulation) anyPool(j *job, is func(*pool) bool) bool {
	return slices.ContainsFunc(w.pools, func(p *pool) bool { return w.serves(p, j) && is(p) })
}
