package world

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/schedule"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	planScheduleID = "digest"
	// planInstanceID is the id of the plan's schedule among a tenant's.
	planInstanceID = cell.PlanSchedulePrefix + planScheduleID
)

func planScheduleGenerators() []*generator {
	spec := func(s *step) *pb.ScheduleSpec {
		spec := s.schedule()
		spec.Job.Operation = plainOperation // workers offer it for every tenant
		return spec
	}
	return []*generator{
		script[*pb.CreatePlanScheduleRequest](planSchedules, 6, func(s *step) {
			s.try(&pb.CreatePlanRequest{Id: planID})
			s.try(&pb.CreatePlanScheduleRequest{
				Plan: planID, Id: planScheduleID, Spec: spec(s), UpdateExisting: s.chance(50),
			})
		}),
		request(planSchedules, 8, func(s *step) *pb.UpdateTenantRequest {
			return &pb.UpdateTenantRequest{
				Id: s.tenant, Plan: new(pick(s, planID, planID, planID, "")),
				TimeZone: new(pick(s, "", "Asia/Kathmandu", "America/New_York")),
			}
		}),
		request(planSchedules, 2, func(s *step) *pb.UpdatePlanScheduleRequest {
			return &pb.UpdatePlanScheduleRequest{Plan: planID, Id: planScheduleID, Spec: spec(s)}
		}),
		fixed(planSchedules, &pb.PausePlanScheduleRequest{Plan: planID, Id: planScheduleID}),
		request(planSchedules, 3, func(*step) *pb.ResumePlanScheduleRequest {
			return &pb.ResumePlanScheduleRequest{Plan: planID, Id: planScheduleID}
		}),
		fixed(planSchedules, &pb.DeletePlanScheduleRequest{Plan: planID, Id: planScheduleID}),
		fixed(planSchedules, &pb.GetPlanScheduleRequest{Plan: planID, Id: planScheduleID}),
		fixed(planSchedules, &pb.ListPlanSchedulesRequest{}),
		fixed(planSchedules, &pb.GetScheduleRequest{Id: planInstanceID}),
	}
}

// checkPlanFiring checks that a fire time of the plan's schedule gives a tenant at most one job.
// The model's lock is held.
func (m *model) checkPlanFiring(known *job, j *engine.Job) {
	labels := map[string]string{}
	for _, l := range j.Spec.Content.Parts().Labels {
		labels[l.Name] = l.Value
	}
	if labels[schedule.LabelSchedule] != planInstanceID || known.tenant.deleted != 0 {
		return
	}
	// The keys are forgotten when a lane's data is lost, and so are the schedule's past runs.
	l, key := &known.tenant.lanes[known.lane.Class.Index()], "\n"+labels[schedule.LabelFireTime]
	if first, ok := l.keys[key]; ok {
		m.fail("a plan's fire time makes one job per tenant",
			"%s of %v made %v and %v", key[1:], known.lane, first, j.ID)
	}
	if l.keys == nil {
		l.keys = map[string]cell.JobID{}
	}
	l.keys[key] = j.ID
}

// verifyPlanSchedule checks that the plan's schedule fires for all of its tenants, and deletes it.
func (o operator) verifyPlanSchedule(tenants []*pb.Tenant) {
	const goal = "a plan's schedule fires for each of its tenants"
	if !o.has(planSchedules) {
		return
	}
	o.retryCall(goal, &pb.DeletePlanScheduleRequest{Plan: planID, Id: planScheduleID})
	spec := &pb.ScheduleSpec{
		Cron: "@every 5s", Job: &pb.JobSpec{Operation: plainOperation},
	}
	o.retryCall(goal, &pb.CreatePlanScheduleRequest{Plan: planID, Id: "probe", Spec: spec})
	for _, t := range tenants {
		o.await(goal, func() error {
			resp, err := call[*pb.GetScheduleResponse](o.forTenant(t.GetId()),
				&pb.GetScheduleRequest{Id: cell.PlanSchedulePrefix + "probe"})
			fired := resp.GetSchedule().GetStatus().GetSubmitted() > 0
			if fired != (t.GetPlan() == planID) {
				return fmt.Errorf("%s has the plan %q: %v: %w", t.GetId(), t.GetPlan(), resp, err)
			}
			return nil
		})
	}
	o.retryCall(goal, &pb.DeletePlanScheduleRequest{Plan: planID, Id: "probe"})
}
