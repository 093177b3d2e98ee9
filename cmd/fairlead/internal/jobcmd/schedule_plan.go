package jobcmd

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// planFlag returns the value of --plan, or "" if the command has none.
func planFlag(cmd *cobra.Command) string {
	plan, _ := cmd.Flags().GetString("plan")
	return plan
}

// ofPlans reports whether the command manages plans' schedules instead of a tenant's.
func ofPlans(cmd *cobra.Command) bool {
	all, _ := cmd.Flags().GetBool("all-plans")
	return all || cmd.Flags().Changed("plan")
}

func checkPlanFlag(cmd *cobra.Command) error {
	return cmp.Or(cli.Exclusive(cmd, "tenant", "plan", "all-plans"),
		cli.CheckGiven(cmd, "plan", cell.CheckID))
}

// withSchedules is [cli.App.WithSession] for a command that also accepts --plan.
func withSchedules(a *cli.App, run cli.Action) cli.Handler {
	forPlan := func(ctx context.Context, s *cli.Session) error {
		return run(ctx, ForPlan(s, planFlag(s.Cmd)))
	}
	return func(cmd *cobra.Command, args []string) error {
		if err := checkPlanFlag(cmd); err != nil {
			return err
		}
		if ofPlans(cmd) {
			return a.WithSession(cli.RoleAdmin, forPlan)(cmd, args)
		}
		return a.WithSession(cli.RoleTenant, run)(cmd, args)
	}
}

// ForPlan returns a copy of the session whose Schedules are those of a plan. With an empty plan, it
// lists those of all plans.
func ForPlan(s *cli.Session, plan string) *cli.Session {
	of := s.ForWholePlan()
	of.Schedules = planSchedules{s.Schedules, s.Plans, plan}
	return of
}

// planSchedules presents a plan's schedules as a ScheduleService, so that the same commands manage
// both kinds. Runs and backfills exist only per tenant, and go to the embedded client.
type planSchedules struct {
	rpc.ScheduleServiceClient
	plans rpc.PlanServiceClient
	plan  string
}

func (p planSchedules) CreateSchedule(
	ctx context.Context, r *pb.CreateScheduleRequest,
) (*pb.CreateScheduleResponse, error) {
	resp, err := p.plans.CreatePlanSchedule(ctx, &pb.CreatePlanScheduleRequest{
		Plan: p.plan, Id: r.GetId(), Spec: r.GetSpec(), Paused: r.GetPaused(), DryRun: r.GetDryRun(),
		UpdateExisting: r.GetUpdateExisting(),
	})
	return &pb.CreateScheduleResponse{
		Schedule: resp.GetSchedule(), Duplicate: resp.GetDuplicate(), Updated: resp.GetUpdated(),
	}, err
}

func (p planSchedules) GetSchedule(
	ctx context.Context, r *pb.GetScheduleRequest,
) (*pb.GetScheduleResponse, error) {
	resp, err := p.plans.GetPlanSchedule(ctx, &pb.GetPlanScheduleRequest{Plan: p.plan, Id: r.GetId()})
	return &pb.GetScheduleResponse{Schedule: resp.GetSchedule()}, err
}

func (p planSchedules) ListSchedules(
	ctx context.Context, r *pb.ListSchedulesRequest,
) (*pb.ListSchedulesResponse, error) {
	resp, err := p.plans.ListPlanSchedules(ctx, &pb.ListPlanSchedulesRequest{
		Plan: p.plan, PageSize: r.GetPageSize(), PageToken: r.GetPageToken(),
	})
	return &pb.ListSchedulesResponse{
		Schedules: resp.GetSchedules(), NextPageToken: resp.GetNextPageToken(),
	}, err
}

func (p planSchedules) UpdateSchedule(
	ctx context.Context, r *pb.UpdateScheduleRequest,
) (*pb.UpdateScheduleResponse, error) {
	resp, err := p.plans.UpdatePlanSchedule(ctx, &pb.UpdatePlanScheduleRequest{
		Plan: p.plan, Id: r.GetId(), Spec: r.GetSpec(), Generation: r.GetGeneration(),
		DryRun: r.GetDryRun(),
	})
	return &pb.UpdateScheduleResponse{Schedule: resp.GetSchedule()}, err
}

func (p planSchedules) DeleteSchedule(
	ctx context.Context, r *pb.DeleteScheduleRequest,
) (*pb.DeleteScheduleResponse, error) {
	_, err := p.plans.DeletePlanSchedule(ctx,
		&pb.DeletePlanScheduleRequest{Plan: p.plan, Id: r.GetId()})
	return &pb.DeleteScheduleResponse{}, err
}

func (p planSchedules) PauseSchedule(
	ctx context.Context, r *pb.PauseScheduleRequest,
) (*pb.PauseScheduleResponse, error) {
	resp, err := p.plans.PausePlanSchedule(ctx,
		&pb.PausePlanScheduleRequest{Plan: p.plan, Id: r.GetId()})
	return &pb.PauseScheduleResponse{Schedule: resp.GetSchedule()}, err
}

func (p planSchedules) ResumeSchedule(
	ctx context.Context, r *pb.ResumeScheduleRequest,
) (*pb.ResumeScheduleResponse, error) {
	resp, err := p.plans.ResumePlanSchedule(ctx,
		&pb.ResumePlanScheduleRequest{Plan: p.plan, Id: r.GetId()})
	return &pb.ResumeScheduleResponse{Schedule: resp.GetSchedule()}, err
}
