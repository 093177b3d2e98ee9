package controlserver

import (
	"cmp"
	"math"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/placement/fleet"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

func classOfDemand(batch bool) cell.Class {
	if batch {
		return cell.ClassBatch
	}
	return cell.ClassInteractive
}

// arrivingWork returns the slots that must be free in a cell when a lane switches to it.
func arrivingWork(a reconcile.Arrival, source *pb.WorkerDemand, slotCost float64) fleet.Work {
	w := fleet.Work{Class: a.Lane.Class, Reserved: float64(a.Reservation) / slotCost}
	for _, l := range source.GetLeaving() {
		if l.GetTenant() == string(a.Lane.Tenant) && classOfDemand(l.GetBatch()) == w.Class {
			w.Operation, w.Short = cell.Operation(l.GetOperation()), max(0, l.GetSlots()-w.Reserved)
		}
	}
	return w
}

// estimateClaims fills in the claims of a cell that keeps no statistics.
func estimateClaims(u *fleet.Usage, m *pb.WorkerDemand, reserved float64) {
	const batchShareDefault = 0.4
	needed, backlog := 1e-6, 1e-6
	for _, w := range u.Work {
		needed, backlog = needed+w.Needed, backlog+w.Backlog
	}

	for i, w := range slices.Clone(u.Work) {
		steady := &u.Work[i]
		steady.Reserved = w.Needed * min(1, reserved/needed)
		steady.Shared, steady.Weight = w.Needed-steady.Reserved, max(1, m.GetWeight())*w.Needed/needed
		u.Work = append(u.Work, fleet.Work{
			Operation: w.Operation, Class: w.Class, Shared: w.Backlog,
			Weight: max(1, m.GetBacklogWeight()) * w.Backlog / backlog,
		})
	}

	u.Slots, u.ReservedIdle = math.Inf(1), max(0, reserved-needed)
	u.BatchShare = cmp.Or(u.BatchShare, batchShareDefault)
}

func usageOf(m *pb.WorkerDemand, reserved float64) *fleet.Usage {
	if m == nil {
		return nil
	}
	u := &fleet.Usage{
		Slots: float64(m.GetSlots()), ReservedIdle: m.GetSlotsReservedIdle(), BatchShare: m.GetBatchShare(),
		Slowed: float64(m.GetSlotsSlowed()),
	}
	for _, op := range m.GetOperations() {
		u.Work = append(u.Work, fleet.Work{
			Operation: cell.Operation(op.GetOperation()), Class: classOfDemand(op.GetBatch()),
			Needed: op.GetSlotsNeeded(), Backlog: op.GetSlotsBacklog(), Ready: op.GetReady(),
			Reserved: op.GetSlotsReserved(), Shared: op.GetSlotsShared(), Short: op.GetSlotsShort(),
			Instant: op.GetSlotsInstant(), Small: op.GetSmall(), Peak: op.GetSlotsPeak(),
			Weight:       op.GetWeight(),
			Organization: op.GetOrganization(), OrganizationWeight: op.GetOrganizationWeight(),
		})
	}
	if m.Slots == nil {
		estimateClaims(u, m, reserved)
	}

	u.PinnedPoll = wire.Instant(m.GetPinnedTime())
	for _, p := range m.GetPinned() {
		offer := fleet.Offer{Classes: [2]bool{p.GetInteractive(), p.GetBatch()}}
		offer.Operations = wire.Names[cell.Operation](p.GetOperations())
		slices.Sort(offer.Operations)
		u.Pinned = append(u.Pinned, fleet.Pinned{Offer: offer, Slots: int(p.GetSlots())})
	}
	return u
}
