package controlserver

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/schedulespec"
)

func (c *cluster) check(_ any, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// openCellWithPlan creates a cell and the plan pro.
func (c *cluster) openCellWithPlan() *fakeAgents {
	east := c.openCell("east", 100, nil)
	c.check(c.Plans().CreatePlan(c.ctx, &pb.CreatePlanRequest{Id: "pro"}))
	return east
}

func newPlanSchedule(id string, payloadBytes int) *pb.CreatePlanScheduleRequest {
	payload := &pb.Payload{Body: &pb.Payload_Data{Data: make([]byte, payloadBytes)}}
	return &pb.CreatePlanScheduleRequest{Plan: "pro", Id: id, Spec: &pb.ScheduleSpec{
		Cron: "@daily", Job: &pb.JobSpec{Operation: "op", Payload: payload},
	}}
}

func (f *fakeAgents) planSchedules(id cell.TenantID) []*schedulespec.Definition {
	all, _ := schedulespec.DecodePlan(tenancy.PlanSchedules(f.tenant(id).GetPlanSchedules()))
	return all.GetSchedules()
}

func TestPlanScheduleIsStoredOnce(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		east := c.openCellWithPlan()
		const tenants, payloadBytes = 100, 4000
		for i := range tenants {
			c.check(c.Tenants().CreateTenant(c.ctx, &pb.CreateTenantRequest{
				Id: fmt.Sprint("t", i), Plan: "pro",
			}))
		}
		before, _ := c.machine.View().WriteTo(io.Discard)
		c.check(c.Plans().CreatePlanSchedule(c.ctx, newPlanSchedule("s", payloadBytes)))
		after, _ := c.machine.View().WriteTo(io.Discard)
		if grown := after - before; grown < payloadBytes || grown > payloadBytes+1000 {
			t.Errorf("the state grew by %d bytes", grown)
		}
		for i := range tenants {
			if got := east.planSchedules(cell.TenantID(fmt.Sprint("t", i))); len(got) != 1 {
				t.Fatalf("the cell has %v for tenant %d", got, i)
			}
		}
	})
}

func TestPlanScheduleFollowsMembership(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		east := c.openCellWithPlan()
		c.tenantIn("ash", nil)
		c.check(c.Plans().CreatePlanSchedule(c.ctx, newPlanSchedule("s", 0)))
		c.advance(time.Second)
		joined := time.Now().UnixNano()
		for _, req := range []*pb.UpdateTenantRequest{
			{Plan: new("pro")}, {TimeZone: new("Asia/Tokyo")},
		} {
			req.Id = "ash"
			c.check(c.Tenants().UpdateTenant(c.ctx, req))
			c.advance(time.Second)
		}
		if p := east.tenant("ash"); len(east.planSchedules("ash")) != 1 ||
			p.GetPlanJoined() != joined ||
			p.GetTimeZone() != "Asia/Tokyo" {
			t.Errorf("after joining at %d: %v", joined, p)
		}
		c.check(c.Plans().PausePlanSchedule(c.ctx, &pb.PausePlanScheduleRequest{
			Plan: "pro", Id: "s",
		}))
		declare := newPlanSchedule("s", 1)
		declare.UpdateExisting = true
		c.check(c.Plans().CreatePlanSchedule(c.ctx, declare))
		if d := east.planSchedules("ash")[0]; !d.GetPaused() || d.GetGeneration() != 2 ||
			d.GetSince() != d.GetCreated() {
			t.Errorf("after a pause and a new payload: %v", d)
		}
		c.check(c.Tenants().UpdateTenant(c.ctx, &pb.UpdateTenantRequest{Id: "ash", Plan: new("")}))
		if p := east.tenant("ash"); len(p.GetPlanSchedules()) > 0 || p.GetPlanJoined() != 0 {
			t.Errorf("after leaving: %v", p)
		}
		c.check(c.Plans().DeletePlan(c.ctx, &pb.DeletePlanRequest{Id: "pro"}))
		if list, err := c.Plans().ListPlanSchedules(c.ctx,
			&pb.ListPlanSchedulesRequest{}); err != nil ||
			len(list.GetSchedules()) > 0 {
			t.Errorf("after the plan's deletion: %v, %v", list, err)
		}
	})
}

func TestPlanSchedulesAreLimitedUnderConcurrency(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCellWithPlan()
		_, err := c.Plans().CreatePlanSchedule(c.ctx,
			newPlanSchedule("s", tenancy.PlanSchedulesBytesMax))
		if rejection.From(err).GetField() != "spec" {
			t.Errorf("a large payload: %v", err)
		}
		var calls sync.WaitGroup
		for i := range 2 * tenancy.PlanSchedulesMax {
			calls.Go(func() {
				_, err := c.Plans().CreatePlanSchedule(c.ctx,
					newPlanSchedule(fmt.Sprint("s", i), 0))
				if err != nil && rejection.From(err).GetField() != "plan" {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		listed := 0
		for req := (&pb.ListPlanSchedulesRequest{PageSize: 5}); ; {
			page, err := c.Plans().ListPlanSchedules(c.ctx, req)
			c.check(page, err)
			listed, req.PageToken = listed+len(page.GetSchedules()),
				page.GetNextPageToken()
			if req.GetPageToken() == "" {
				break
			}
		}
		if listed != tenancy.PlanSchedulesMax {
			t.Errorf("%d schedules are listed", listed)
		}
	})
}

func TestTenantNamedAsteriskIsNotCreatedButRemainsUsable(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCellWithPlan()
		_, create := c.Tenants().CreateTenant(c.ctx, &pb.CreateTenantRequest{Id: "*"})
		_, firstUse := c.FindTenant(c.ctx, &pb.FindTenantRequest{Tenant: "*", Create: true})
		for _, err := range []error{create, firstUse} {
			if connect.CodeOf(err) != connect.CodeInvalidArgument ||
				!strings.Contains(err.Error(), "--plan") {
				t.Error(err)
			}
		}
		c.check(c.changeTenant(c.ctx, c.defaultTenant("*"))) // stored data may have one
		c.check(c.FindTenant(c.ctx, &pb.FindTenantRequest{Tenant: "*", Create: true}))
		c.check(c.Tenants().UpdateTenant(c.ctx, &pb.UpdateTenantRequest{Id: "*", Plan: new("pro")}))
		c.check(c.propose(c.ctx, command.DeleteTenant{Tenant: "*", Time: c.instant()}))
	})
}
