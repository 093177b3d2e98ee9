package summary

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// kindsMax limits the kinds of worker in a summary. It keeps those with the most waiting jobs.
const kindsMax = 8

// kindNameWidthMax limits the columns that the operations take in a kind's name.
const kindNameWidthMax = 32

// addKinds lists the kinds of worker, if there are several. It lists none if a cell with workers
// has not reported its kinds, because their slots would then seem idle.
func addKinds(w *pb.WorkerSummary, cells []*pb.GetSituationResponse) {
	lacksKinds := func(c *pb.GetSituationResponse) bool {
		return c.Cell.SlotsConnected > 0 && len(c.WorkerKinds) == 0
	}
	kinds := mergeKinds(cells)
	if len(kinds) < 2 || slices.ContainsFunc(cells, lacksKinds) {
		return
	}

	// The cells' own totals are a second older, and would not be the sum of the rows.
	w.Used = 0
	for _, k := range kinds {
		w.Used += k.Used
	}

	// The order is by name, so that rows keep their places on a live screen.
	byName := func(a, b *pb.WorkerKind) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Id, b.Id))
	}
	slices.SortFunc(kinds, func(a, b *pb.WorkerKind) int {
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(b.Slots, a.Slots), byName(a, b))
	})
	w.Kinds = kinds[:min(len(kinds), kindsMax)]
	w.KindsOmitted = int64(len(kinds) - len(w.Kinds))
	slices.SortFunc(w.Kinds, byName)
}

// mergeKinds adds up the cells' parts of each kind, and counts each shared worker once.
func mergeKinds(cells []*pb.GetSituationResponse) (kinds []*pb.WorkerKind) {
	byID, counted := map[string]*pb.WorkerKind{}, map[string]bool{}
	sharedHeld := map[string]int64{}
	for _, c := range cells {
		for _, part := range c.WorkerKinds {
			k := byID[part.Id]
			if k == nil {
				k = &pb.WorkerKind{
					Id: part.Id, Name: kindName(part),
					Operations: part.Operations, OperationsTotal: part.OperationsTotal,
				}
				byID[k.Id], kinds = k, append(kinds, k)
			}

			k.Workers += part.Workers
			k.Slots += part.Slots
			k.Used += part.Used
			k.Waiting += part.Waiting
			for _, session := range part.SharedSessions {
				if slots, connected := c.SharedSlots[session]; connected && !counted[session] {
					counted[session] = true
					k.Workers++
					k.Slots += slots
				}
			}

			// Each cell decides how many of all the shared slots are held, and the strictest wins.
			if len(part.SharedSessions) > 0 {
				sharedHeld[k.Id] = max(sharedHeld[k.Id], part.Held)
			} else {
				k.Held += part.Held
			}
		}
	}

	// The cells answer at different times, so two of them may have seen a job in the same slot.
	for _, k := range kinds {
		k.Used = min(k.Used, k.Slots)
		k.Held = min(k.Held+sharedHeld[k.Id], k.Slots-k.Used)
	}
	return slices.DeleteFunc(kinds, func(k *pb.WorkerKind) bool { return k.Slots == 0 })
}

// mayOffer reports whether a kind of worker may offer an operation. One that no kind lists may belong
// to any kind whose list is incomplete.
func mayOffer(w *pb.WorkerSummary, k *pb.WorkerKind, operation string) bool {
	lists := func(k *pb.WorkerKind) bool {
		return cell.Offers(slices.Sorted(slices.Values(k.Operations)), operation)
	}
	incomplete := k.OperationsTotal > int64(len(k.Operations))
	return lists(k) || (incomplete && !slices.ContainsFunc(w.Kinds, lists))
}

// mayShareWorkers reports whether one kind of worker may offer two operations.
func mayShareWorkers(w *pb.WorkerSummary, a, b string) bool {
	both := func(k *pb.WorkerKind) bool { return mayOffer(w, k, a) && mayOffer(w, k, b) }
	return a == b || len(w.Kinds) == 0 || slices.ContainsFunc(w.Kinds, both)
}

// slotsFor returns the slots of the workers that may offer an operation, and how many are in use.
func slotsFor(w *pb.WorkerSummary, operation string) (used, slots int64) {
	if len(w.Kinds) == 0 {
		return w.Used, w.Slots
	}

	for _, k := range w.Kinds {
		if mayOffer(w, k, operation) {
			used, slots = used+k.Used, slots+k.Slots
		}
	}
	return used, slots
}

// kindName names a kind of worker by its operations, as in "mail, report and 3 others".
func kindName(k *pb.WorkerKind) string {
	names := k.GetOperations()
	for len(names) > 1 && display.Width(strings.Join(names, ", ")) > kindNameWidthMax {
		names = names[:len(names)-1]
	}

	name := display.Cut(display.Line(strings.Join(names, ", ")), kindNameWidthMax)
	if others := k.GetOperationsTotal() - int64(len(names)); others > 0 {
		name += " and " + display.Count(others, "other", "others")
	}
	return name
}
