package wire

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Connected reports whether a worker counts toward the totals of workers and slots.
func Connected(w *pb.WorkerStatus) bool { return !w.GetGone() && !w.GetSilent() }

// SharedWorkers combines the cells' entries for each shared worker. The zero value has none.
type SharedWorkers struct {
	bySession map[string]*pb.WorkerStatus
}

// Add adds one cell's entry for a shared worker. It returns the combined entry, which later calls
// update, and whether that is new.
func (s *SharedWorkers) Add(w *pb.WorkerStatus) (sum *pb.WorkerStatus, first bool) {
	sum = s.bySession[w.GetSession()]
	if sum == nil {
		if s.bySession == nil {
			s.bySession = map[string]*pb.WorkerStatus{}
		}
		sum = proto.CloneOf(w)
		s.bySession[w.GetSession()] = sum
		return sum, true
	}

	// A cell cannot tell that its jobs wait on the worker behind another cell's.
	sum.Slots, sum.Prefetch = max(sum.GetSlots(), w.GetSlots()), max(sum.GetPrefetch(), w.GetPrefetch())
	sum.Held += w.GetHeld()
	sum.Running = min(sum.GetSlots(), sum.GetRunning()+w.GetRunning())
	addAttempts(sum, w)
	slowed := slices.Concat(sum.GetSlowedOperations(), w.GetSlowedOperations())
	slices.Sort(slowed)
	sum.SlowedOperations = slices.Compact(slowed)
	sum.Gone = sum.GetGone() && w.GetGone()
	sum.Silent = sum.GetSilent() || w.GetSilent() // only a cell whose jobs it holds can tell
	if w.GetLastSeen().AsTime().After(sum.GetLastSeen().AsTime()) {
		sum.LastSeen = w.GetLastSeen()
	}
	return sum, false
}

func addAttempts(sum, w *pb.WorkerStatus) {
	total := func(w *pb.WorkerStatus) time.Duration {
		return w.GetRunTime().AsDuration() * time.Duration(w.GetSucceeded()+w.GetFailed())
	}
	ran := total(sum) + total(w)

	sum.Succeeded += w.GetSucceeded()
	sum.Failed += w.GetFailed()
	sum.Fault = cmp.Or(sum.GetFault(), w.GetFault())
	if attempts := sum.GetSucceeded() + sum.GetFailed(); attempts > 0 {
		sum.RunTime = durationpb.New(ran / time.Duration(attempts))
	}
}
