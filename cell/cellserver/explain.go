package cellserver

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// ExplainJob explains why a job is waiting.
func (h Jobs) ExplainJob(
	ctx context.Context, req *pb.ExplainJobRequest,
) (*pb.ExplainJobResponse, error) {
	return ServeRead(ctx, h.server, req, h.explain)
}

func (h Jobs) explain(
	ctx context.Context, req *pb.ExplainJobRequest,
) (*pb.ExplainJobResponse, error) {
	s := h.server
	ref, err := h.parseRef(ctx, req.GetJobId())
	if err != nil {
		return nil, err
	}

	return replica.Query2(s.replica, func(v replica.View) (*pb.ExplainJobResponse, error) {
		if v.Leader == nil {
			return nil, replica.ErrNotLeading
		}
		if _, err := findJob(v, ref); err != nil {
			return nil, err
		}

		if s.keys.Withheld(ref.tenant) {
			_, err := s.keys.KeyOf(ref.tenant)
			return nil, err
		}

		why, ok := v.Leader.Query().Explain(s.replica.Now(), ref.tenant, ref.id)
		if !ok {
			return nil, engine.ErrJobUnknown
		}

		resp := &pb.ExplainJobResponse{
			JobId:             why.Job.ID.String(),
			State:             convert.StateTo(why.Job.State),
			Reason:            reasonTo(why.Reason),
			ReasonName:        why.Reason.String(),
			Message:           why.Message,
			Position:          why.Position,
			PositionEstimated: why.Estimated,
			LaneLeased:        why.Job.Lane.Count(engine.Leased),
			LaneReady:         why.Job.Lane.Count(engine.Ready),
			ClassSlots:        why.Class.Limit,
			ClassUsed:         why.Class.Used,
			Workers:           int64(why.Workers),
			NextTime:          wire.Time(why.NextTime),
			TenantsWaiting:    why.Tenants,
			Limit:             why.Bound.Name,
			Key:               why.Bound.Key,
			Period:            wire.Duration(why.Bound.Period),
			Slots:             why.Slots,
			Budget:            string(why.Bound.Budget),
		}
		caller, _ := s.cfg.Caller(ctx)
		wait := v.Leader.Query().Waited(why.Job)
		resp.Wait = explainedWaitTo(wait, caller)
		resp.Delay = delayOf(v, why.Job, wait.Parts.Total(), caller)
		if why.Reason.Row().Slots {
			holders := v.Leader.Query().SlotHolders(why.Job)
			resp.SlotHolders = slotHoldersTo(holders, ref.tenant, caller)
		}

		if why.Reason == cause.Budget {
			resp.Message += drainText(wait.Drain, caller.Operates())
			holders := v.Leader.Query().BudgetHolders(why.Bound.Budget, ref.tenant)
			resp.BudgetHolders = convert.BudgetHoldersTo(holders, func(holder cell.TenantID) bool {
				return holder == ref.tenant || caller.Operates()
			})
		}

		resp.Message += stoppingText(why.Stopping, func(id cell.JobID) bool {
			return caller.Operates() || v.State.JobOf(ref.tenant, id) != nil
		})

		resp.Value, resp.Bound = float64(why.Bound.Value), float64(why.Bound.Most)
		if why.Bound.Rate > 0 {
			// Its usage has reached the rate limit.
			resp.Value, resp.Bound = why.Bound.Rate.Float(), why.Bound.Rate.Float()
		}

		for _, id := range why.Holders {
			// Only the tenant's own jobs are named.
			if v.State.JobOf(ref.tenant, id) != nil {
				resp.Holders = append(resp.Holders, id.String())
			}
		}
		return resp, nil
	})
}

// delayOf returns the account of a job's lane if the job is one of its late ones, or else nil.
func delayOf(
	v replica.View, j *engine.Job, waited time.Duration, caller cell.Caller,
) *pb.DelayAccount {
	m := v.Measures()
	if m == nil || j.State != engine.Ready {
		return nil
	}

	s, ok := m.Standing(j.Lane.ID)
	if !ok || s.Now.Late == 0 || waited <= s.Objective.Within {
		return nil
	}
	return problem.DelayTo(s.Account(), caller.Operates())
}

// drainText ends the explanation of a wait for a budget. Only operators see another tenant's name.
func drainText(d cell.Drain, operator bool) string {
	switch {
	case !d.ByOthers:
		return ""
	case operator && d.Tenant != "":
		return "; " + string(d.Tenant) + " has used most of the budget"
	default:
		return "; other tenants have used most of the budget"
	}
}

// slotHoldersTo converts the slot holders. Only operators see the names of other tenants.
func slotHoldersTo(
	holders []leader.SlotHolder, tenant cell.TenantID, caller cell.Caller,
) []*pb.SlotHolder {
	operator := caller.May(cell.PermissionOperate) || caller.May(cell.PermissionAdmin)
	var all []*pb.SlotHolder
	others := &pb.SlotHolder{}
	for _, h := range holders {
		if h.Lane.Tenant == "" || (h.Lane.Tenant != tenant && !operator) {
			others.Slots += h.Slots
			continue
		}
		all = append(all, &pb.SlotHolder{
			Tenant: string(h.Lane.Tenant), Class: wire.Class(h.Lane.Class),
			Operation: string(h.Operation), Slots: h.Slots,
		})
	}

	if others.GetSlots() > 0 {
		all = append(all, others)
	}
	return all
}

func reasonTo(r cause.Reason) pb.WaitReason { return pb.WaitReason(r.Row().Code) }

// ExplainTenant explains a tenant's scheduling state in this cell, apart from its own and its
// organization's policy. The control plane returns the result to its caller, so errors are API
// errors.
func (s *Server) ExplainTenant(
	ctx context.Context, tenant cell.TenantID,
) (*pb.ExplainTenantResponse, error) {
	return replica.Query2(s.replica, func(v replica.View) (*pb.ExplainTenantResponse, error) {
		if v.Leader == nil {
			return nil, s.Fail(ctx, replica.ErrNotLeading)
		}

		now := s.replica.Now()
		explanation, ok := v.Leader.Query().ExplainTenant(now, tenant)
		if !ok {
			return nil, s.Fail(ctx, engine.ErrTenantUnknown)
		}

		resp := &pb.ExplainTenantResponse{
			Cell:          s.cfg.Cell,
			Time:          wire.Time(now),
			CostUnit:      v.Leader.Query().CostUnit(),
			Running:       explanation.Standing.Held,
			NextStartTime: wire.Time(explanation.Standing.NextStart),
			Slots:         explanation.Slots,
		}
		for i, c := range cell.Classes() {
			resp.Lanes = append(resp.Lanes, s.laneStanding(v, &explanation, c))
			// The tenant-wide fields are the same in both lanes.
			st := &explanation.Standing.Lanes[i].Tree
			resp.LimitUntil = wire.Time(st.LimitedUntil)
			resp.OrganizationLimitUntil = wire.Time(st.OrganizationLimitedUntil)
			resp.CreditLeft = float64(st.Credit) / cell.Unit
		}
		return resp, nil
	})
}

func (s *Server) laneStanding(
	v replica.View, explanation *leader.TenantExplanation, c cell.Class,
) *pb.LaneStanding {
	lane := explanation.Tenant.Lane(c)
	st := &explanation.Standing.Lanes[c.Index()].Tree
	next := &explanation.Next[c.Index()]
	m := &pb.LaneStanding{
		Class:                    wire.Class(c),
		Ready:                    lane.Count(engine.Ready),
		Delayed:                  lane.Count(engine.Delayed),
		Leased:                   lane.Count(engine.Leased),
		ChargedCost:              int64(lane.Charged),
		Reason:                   reasonTo(next.Reason),
		Message:                  next.Message,
		NextTime:                 wire.Time(next.NextTime),
		RoundsBehind:             st.Own.Rounds,
		Deficit:                  st.Own.Deficit,
		OrganizationRoundsBehind: st.Organization.Rounds,
		OrganizationDeficit:      st.Organization.Deficit,
		SlotsHeld:                explanation.SlotsHeld[c.Index()],
		SlotTime:                 durationpb.New(explanation.SlotTime[c.Index()]),
	}
	if next.Reason == cause.Budget {
		// Only operators get here.
		m.Message += drainText(v.Leader.Query().Waited(next.Job).Drain, true)
	}
	if st.Own.Reservation > 0 {
		m.ReservationAhead = durationpb.New(st.Own.Ahead)
	}
	if st.Organization.Reservation > 0 {
		m.OrganizationReservationAhead = durationpb.New(st.Organization.Ahead)
	}
	if at, ok := v.Leader.Query().Oldest(lane.ID); ok {
		m.OldestWait = durationpb.New(max(0, s.replica.Now().Sub(at)))
	}
	return m
}

// jobWaitTo converts the parts of a wait, or returns nil if the job did not wait.
func jobWaitTo(parts cell.WaitParts) *pb.JobWait {
	total := parts.Total()
	if total == 0 {
		return nil
	}
	m := &pb.JobWait{Total: wire.Duration(total)}
	for p, d := range parts {
		if d > 0 {
			part := &pb.JobWaitPart{Name: cell.WaitPart(p).String(), Time: wire.Duration(d)}
			m.Parts = append(m.Parts, part)
		}
	}
	return m
}

// explainedWaitTo is jobWaitTo plus the neighbors' names, if the caller is an operator.
func explainedWaitTo(w cell.Wait, caller cell.Caller) *pb.JobWait {
	m := jobWaitTo(w.Parts)
	if m == nil || (!caller.May(cell.PermissionOperate) && !caller.May(cell.PermissionAdmin)) {
		return m
	}
	for _, n := range w.Neighbours {
		if n.Tenant != "" {
			part := &pb.JobWaitPart{Name: string(n.Tenant), Time: wire.Duration(n.Time)}
			m.Neighbours = append(m.Neighbours, part)
		}
	}
	return m
}
