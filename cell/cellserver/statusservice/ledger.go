package statusservice

import (
	"context"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/hours"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/sched"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// Ledger serves LedgerService to the control plane.
type Ledger struct{ service *Service }

// Ledger returns the handler of LedgerService.
func (s *Service) Ledger() Ledger { return Ledger{service: s} }

// GetLedger returns the cell's setup and a tenant's recorded hours.
func (h Ledger) GetLedger(
	ctx context.Context, req *pb.GetLedgerRequest,
) (*pb.GetLedgerResponse, error) {
	s, resp := h.service, &pb.GetLedgerResponse{}
	err := s.replica.ReadView(ctx, func(v replica.View) (err error) {
		resp.Setup, err = s.setup(v)
		return err
	})
	switch {
	case err != nil, req.GetTenant() == "":
	case !s.cfg.Recorder.KeepsSums():
		resp.Problem = "it keeps no records, because cost-bytes-max is 0"
	default:
		resp.Hours, err = s.tenantHours(ctx, req)
		if s.cfg.Leader.Measure.Off { // jobs that never start would go unnoticed
			resp.Problem = "it does not collect wait statistics"
		}
	}

	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}
	return resp, nil
}

func (s *Service) setup(v replica.View) (*pb.CellSetup, error) {
	if v.Leader == nil {
		return nil, replica.ErrNotLeading
	}

	cfg := &s.cfg.Leader
	m := &pb.CellSetup{
		Slots: v.Leader.Query().CountSlots(s.replica.Now()),
		Fifo:  cfg.Sched.Policy == sched.PolicyFIFO,
	}
	if cfg.Costing.ByUnit {
		m.CostUnit = cfg.Costing.UnitName()
	}

	for i, slots := range cfg.Sched.Nominal(m.Slots) {
		b, o := cfg.Sched.Bulkheads[i], cfg.Measure.Objectives[i]
		m.Classes = append(m.Classes, &pb.ClassSetup{
			Slots: slots, Parts: b.NominalParts, Capacity: int64(b.Capacity),
			ObjectivePpm: o.PPM, ObjectiveWithin: durationpb.New(o.Within),
		})
	}
	return m, nil
}

func (s *Service) tenantHours(
	ctx context.Context, req *pb.GetLedgerRequest,
) (out []*pb.LedgerHour, err error) {
	from, err := wire.ParseTime("start_time", req.GetStartTime())
	if err != nil {
		return nil, err
	}
	if _, err := s.replica.RecordUpToNow(); err != nil {
		return nil, err
	}

	recorded, err := s.cfg.Recorder.Tenant(ctx, cell.TenantID(req.GetTenant()), from)
	for _, h := range recorded {
		m := &pb.LedgerHour{StartTime: wire.Time(h.Start), Recorded: durationpb.New(h.Recorded)}
		for i, l := range h.Lanes {
			if l != nil {
				m.Lanes = append(m.Lanes, ledgerLaneTo(cell.Classes()[i], l))
			}
		}
		out = append(out, m)
	}
	return out, err
}

func ledgerLaneTo(class cell.Class, l *hours.Lane) *pb.LedgerLane {
	return &pb.LedgerLane{
		Class: wire.Class(class), OnTime: l.OnTime, Late: l.Late, Overdue: l.Overdue,
		ObjectivePpm: l.PPM, LongestWait: durationpb.New(l.Longest),
		Cause: uint32(l.Cause.Category()), Reason: uint32(l.Cause),
		Neighbour: string(l.Neighbour), Short: l.Short, Away: l.Away, WasAway: l.WasAway,
		Used: int64(l.Used), Reserved: int64(l.Reserved),
		Wait: problem.PartsTo(l.Wait), Beyond: problem.PartsTo(l.Beyond),
	}
}
