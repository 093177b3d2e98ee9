package statusservice

import (
	"cmp"
	"context"
	"time"

	"github.com/fairlead/fairlead/cell/health"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// GetCellSeries returns the cell's activity over the last hour or day.
func (h Situation) GetCellSeries(
	ctx context.Context, req *pb.GetCellSeriesRequest,
) (*pb.GetCellSeriesResponse, error) {
	s, window := h.service, cmp.Or(req.GetWindow().AsDuration(), time.Hour)
	var points []health.Point
	var slotsStep time.Duration
	var slots []measure.SlotUse
	slotsWindow := req.GetSlotsWindow().AsDuration()
	step, err := health.Step("window", window)
	if err == nil && slotsWindow != 0 {
		err = measure.CheckTimelineWindow("slots_window", slotsWindow)
	}
	if err == nil {
		err = s.Measures().view(ctx, func(v replica.View) error {
			points = s.recent.series.Points(s.replica.Now(), window, step)
			if m := v.Measures(); m != nil && slotsWindow != 0 {
				slotsStep, slots = m.Timeline(slotsWindow)
			}
			return nil
		})
	}
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	resp := &pb.GetCellSeriesResponse{}
	if slotsStep > 0 {
		resp.Slots = slotSeriesTo(slotsStep, slots)
	}

	for _, p := range points {
		resp.Points = append(resp.Points, &pb.SeriesPoint{
			StartTime: wire.Time(p.Start), Seconds: p.Covered.Seconds(), Submitted: p.Submitted,
			Succeeded: p.Succeeded, Failed: p.Failed, Throttled: p.Throttled, Backlog: p.Backlog,
		})
	}
	return resp, nil
}

func slotSeriesTo(step time.Duration, uses []measure.SlotUse) *pb.SlotSeries {
	series := &pb.SlotSeries{Step: wire.Duration(step)}
	for _, u := range uses {
		p := &pb.SlotPoint{
			StartTime: wire.Time(u.Start), Slots: u.Slots, Used: u.Used, Held: u.Held,
			Tenants: map[string]float64{}, FloodWait: wire.Duration(u.FloodWait),
			Interactive: worstWaitTo(u.Waits[0]), Batch: worstWaitTo(u.Waits[1]),
			SlotsConnected: u.Connected,
		}
		for _, user := range u.Users {
			p.Tenants[string(user.Tenant)] = user.Slots
		}
		series.Points = append(series.Points, p)
	}
	return series
}

func worstWaitTo(w measure.WorstWait) *pb.WorstWait {
	if w.Wait == 0 {
		return nil
	}
	return &pb.WorstWait{Wait: wire.Duration(w.Wait), Target: wire.Duration(w.Target)}
}

// GetCellPlans returns the cell's statistics by plan.
func (h Situation) GetCellPlans(
	ctx context.Context, req *pb.GetCellPlansRequest,
) (*pb.GetCellPlansResponse, error) {
	s, window := h.service, cmp.Or(req.GetWindow().AsDuration(), time.Hour)
	resp := &pb.GetCellPlansResponse{CostUnit: s.cfg.Leader.Costing.UnitName()}
	var plans []measure.PlanSnapshot
	err := measure.CheckWindow("window", window)
	if err == nil {
		err = s.Measures().read(ctx, func(_ replica.View, m *measure.Cell) {
			covered := m.Coverage()
			plans, resp.StartTime = m.OfPlans(), wire.Time(max(covered.Since, covered.To.Add(-window)))
		})
	}
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	for _, plan := range plans {
		if m := planTo(plan.Name, plan.Window(window)); m != nil {
			resp.Plans = append(resp.Plans, m)
		}
	}
	return resp, nil
}

// planTo adds up a plan's classes. It returns nil if the plan had no activity.
func planTo(name string, w *measure.Window) *pb.PlanMeasures {
	m := &pb.PlanMeasures{Plan: name, Waits: map[int64]int64{}}
	for i := range w.Classes {
		work := &w.Classes[i].Total
		m.Submitted += work.Submitted
		m.Started += work.Wait.Count()
		m.Succeeded += work.Outcomes[measure.Succeeded]
		m.Failed += work.Outcomes[measure.Failed] + work.Outcomes[measure.Lost] - work.Throttled
		m.Cost += work.Cost

		for _, n := range work.Refused {
			m.Rejected += n
		}

		for _, n := range work.Late {
			m.Late += n
		}

		for wait, n := range work.Wait.All {
			m.Waits[int64(wait)] += n
		}
	}

	if m.Submitted+m.Started+m.Succeeded+m.Failed+m.Rejected+m.Late == 0 {
		return nil
	}
	return m
}
