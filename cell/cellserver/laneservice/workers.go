package laneservice

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// leavingTenantsMax limits the tenants whose short jobs one response describes.
const leavingTenantsMax = 16

// measureWorkers takes in the cell's part in the fleet, and returns its demand for workers. It takes
// no longer with more tenants.
func (s *Service) measureWorkers(req *pb.MeasureDemandRequest) (*pb.MeasureDemandResponse, error) {
	var m *pb.WorkerDemand
	s.replica.Update(func(v replica.View) {
		if !v.Current() {
			return
		}

		now := s.replica.Now()
		if f := req.GetFleet(); f != nil {
			v.Leader.JoinFleet(now, measure.FleetShare{
				Slots: f.GetSlots(), Due: f.GetSlotsDue(), Flooded: cell.ID(f.GetFloodedCell()),
				Labels: f.GetWorkerLabels(), Barred: f.GetBarredOperations(),
			}, f.GetSlotsArriving())
		}

		m = workerDemand(v, now)
		if statistics := v.Measures(); statistics != nil {
			m.Leaving = leavingLanes(statistics, req.GetLeavingTenants())
		}
	})
	if m == nil {
		return nil, replica.ErrNotLeading
	}
	return &pb.MeasureDemandResponse{Workers: m}, nil
}

func leavingLanes(statistics *measure.Cell, tenants []string) (lanes []*pb.LeavingLane) {
	for _, id := range tenants[:min(len(tenants), leavingTenantsMax)] {
		for _, class := range cell.Classes() {
			load := statistics.ShortLoad(cell.Lane{Tenant: cell.TenantID(id), Class: class})
			lanes = append(lanes, &pb.LeavingLane{
				Tenant: id, Batch: class == cell.ClassBatch, Operation: string(load.Operation),
				Slots: load.Slots,
			})
		}
	}
	return lanes
}

func workerDemand(v replica.View, now cell.Instant) *pb.WorkerDemand {
	report := v.Leader.Query().FleetReport(now)
	m := &pb.WorkerDemand{SlotsReservedIdle: float64(report.ReservedIdle), BatchShare: report.BatchShare}
	m.SlotsSlowed = report.Slowed
	if v.Measures() != nil {
		m.Slots = &report.Slots
	}
	for i, d := range demandOf(v) {
		m.Weight += float64(d.Weight) / float64(cell.WeightDefault)
		m.BacklogWeight += float64(d.BacklogWeight) / float64(cell.WeightDefault)
		m.SlotCost = max(m.GetSlotCost(), d.SlotCost)
		for _, op := range d.Operations {
			m.Operations = append(m.Operations, &pb.OperationDemand{
				Operation: string(op.Operation), Batch: i == cell.ClassBatch.Index(),
				SlotsNeeded: op.Needed, SlotsBacklog: op.Backlog, Ready: op.Ready,
				SlotsReserved: op.Reserved, SlotsShared: op.Shared, SlotsShort: op.Short,
				SlotsInstant: op.Instant, Weight: op.Weight, Small: op.Small, SlotsPeak: op.Peak,
				Organization:       op.Organization,
				OrganizationWeight: float64(op.OrganizationWeight) / float64(cell.WeightDefault),
			})
		}
	}

	m.PinnedTime = wire.Time(v.Leader.Query().LastPinnedPoll())
	for _, p := range v.Leader.Query().PinnedSlots(now) {
		pinned := &pb.PinnedSlots{Interactive: p.Classes[0], Batch: p.Classes[1], Slots: p.Slots}
		pinned.Operations = wire.Strings(p.Operations)
		m.Pinned = append(m.Pinned, pinned)
	}
	return m
}

// demandOf returns the demand of each class. Without statistics, the slots in use count as needed
// and each waiting job as a backlog of one slot.
func demandOf(v replica.View) (demand [2]measure.Demand) {
	if m := v.Measures(); m != nil {
		return m.Demand()
	}
	waiting := v.Leader.Query().Waiting()
	for i, class := range cell.Classes() {
		demand[i].Operations = []measure.OperationDemand{{
			Needed: float64(v.Leader.Query().Use(class).Used), Backlog: float64(waiting) / 2,
			Ready: waiting > 0,
		}}
	}
	return demand
}
