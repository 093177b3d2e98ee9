package leader

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/sched"
)

// operationSlots counts the slots of a lane's jobs of one operation. The state's count of leases
// would include prefetched jobs and those on the tenant's own workers.
type operationSlots struct {
	operation cell.Operation
	slots     int64
}

func (u *slotUse) placeOf(op cell.Operation) (int, bool) {
	return slices.BinarySearchFunc(u.byOperation, op, func(o operationSlots, op cell.Operation) int {
		return cmp.Compare(o.operation, op)
	})
}

// count adds n, 1 or -1, to an operation's slots.
func (u *slotUse) count(op cell.Operation, n int64) {
	switch i, found := u.placeOf(op); {
	case !found:
		u.byOperation = slices.Insert(u.byOperation, i, operationSlots{op, n})
	case u.byOperation[i].slots+n != 0:
		u.byOperation[i].slots += n
	case len(u.byOperation) > 1:
		u.byOperation = slices.Delete(u.byOperation, i, i+1)
	default:
		u.byOperation = nil // most lanes are idle
	}
}

// sampleOperations returns [measure.LaneSample.ByOperation].
func (q *Query) sampleOperations(
	lane *engine.Lane, use *slotUse, ownWorkers bool,
) []measure.OperationSample {
	samples, scheduler := q.core.operationSamples[:0], q.core.sched.Query()
	for op, jobs := range lane.StatesByOperation {
		s := measure.OperationSample{Operation: op}
		if i, found := use.placeOf(op); found {
			s.Running = use.byOperation[i].slots
		}
		if (jobs.Ready == 0 && s.Running == 0) || op == engine.CallbackOperation {
			continue
		}

		s.Offers = scheduler.OfferSets(op)
		examined := lane.Operations() <= measure.LoadsMax // or it would hold the cell's lock for long
		if examined {
			s.Queues = scheduler.OperationLimits(lane.ID, op)
		}

		if jobs.Ready > 0 {
			var w sched.OperationWait
			if examined {
				w = scheduler.OperationWait(lane.ID, op)
			}
			s.Ready = max(0, int64(jobs.Ready)-w.Sidelined)
			s.Longest = w.Longest.Parts.Total()

			_, s.Paused = lane.Tenant.Policy.Pauses.Of(lane.ID.Class, op)
			w.Front.Parts[cell.WaitPaused] = 0 // a pause that has ended no longer limits the jobs

			// A provider's limit is not known, so only the wait shows that it has been reached.
			throttled := measure.LimitOf(&w.Front.Parts) == cell.WaitThrottled
			s.Limited = s.Paused || ownWorkers || throttled
			s.Held = measure.HeldByLimits(&w.Front.Parts)
		}
		samples = append(samples, s)
	}

	q.core.operationSamples = samples
	return samples
}

// pinned reports whether the session is a platform worker that serves only this cell.
func (s *session) pinned() bool { return s.offered && !s.floating }

// samplePinned returns [measure.CellSample.Pinned].
func (q *Query) samplePinned(now cell.Instant) (pinned []measure.PinnedOffer) {
	var byID [sched.OffersMax]measure.PinnedOffer
	for _, s := range q.sessions.byID { // order-free: sums
		if !s.pinned() || s.gone(now) {
			continue
		}

		p := &byID[s.offer]
		p.Bit = 1 << s.offer
		if s.classes == [2]bool{true, true} && s.group == 0 && !s.leaving && !s.silent(now) {
			p.Slots, p.Idle = p.Slots+s.slots, p.Idle+max(0, s.slots-s.running())
		}
	}

	for _, p := range byID {
		if p.Bit != 0 {
			pinned = append(pinned, p)
		}
	}
	return pinned
}
