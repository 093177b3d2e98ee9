package statusservice

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/sched"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// kindNamesMax limits the operations that name a kind of worker.
const kindNamesMax = 3

// workerKind sums up the connected workers that offer the same operations.
type workerKind struct {
	*pb.WorkerKind

	operations []cell.Operation // sorted
	offerSets  uint64
}

// withoutExclusions drops the exclusions, which sort first. They come and go while a worker runs, so
// they make no new kind.
func withoutExclusions(operations []cell.Operation) []cell.Operation {
	for len(operations) > 0 && operations[0].IsExclusion() {
		operations = operations[1:]
	}
	return operations
}

// kindID identifies the workers that offer some sorted operations, in every cell.
func kindID(operations []cell.Operation) string {
	digest := sha256.Sum256(fmt.Appendf(nil, "%q", withoutExclusions(operations)))
	return fmt.Sprintf("%x", digest[:8])
}

// addToKind counts a worker in its kind. Shared workers are only listed, since other cells have
// them too.
func (w *connectedWorkers) addToKind(session *leader.SessionInfo, slots int64) {
	operations := withoutExclusions(session.Operations)
	i := slices.IndexFunc(w.kinds, func(k workerKind) bool { return slices.Equal(k.operations, operations) })
	if i < 0 {
		i, w.kinds = len(w.kinds), append(w.kinds, workerKind{&pb.WorkerKind{}, operations, 0})
	}

	k := &w.kinds[i]
	k.offerSets |= session.OfferSet
	k.Used += min(session.Running, slots)
	if session.Shared {
		k.SharedSessions = append(k.SharedSessions, session.ID.Name)
	} else {
		k.Workers++
		k.Slots += slots
	}
}

// describeKinds completes the kinds with their names, their held slots and their ready jobs.
func describeKinds(
	kinds []workerKind, held *sched.SlotsBySet, ready map[cell.Operation]int64,
) []*pb.WorkerKind {
	offeredBy := map[cell.Operation]int{}
	for _, k := range kinds {
		for _, op := range k.operations {
			offeredBy[op]++
		}
	}

	return wire.Each(kinds, func(k workerKind) *pb.WorkerKind {
		k.Id, k.Held = kindID(k.operations), held.In(k.offerSets)

		// The rarest operations tell a kind from a similar one, as during a deploy.
		names := slices.SortedStableFunc(slices.Values(k.operations), func(a, b cell.Operation) int {
			return cmp.Compare(offeredBy[a], offeredBy[b])
		})
		k.Operations = wire.Strings(names[:min(len(names), kindNamesMax)])
		k.OperationsTotal = int64(len(names))

		for op, jobs := range ready { // order-free: a sum
			if cell.Offers(k.operations, op) {
				k.Waiting += jobs
			}
		}
		return k.WorkerKind
	})
}
