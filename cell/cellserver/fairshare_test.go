package cellserver_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/cellserver/scheduleservice"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// openOrganization opens n tenants of the organization crowd, and returns their callers.
func (w *testCell) openOrganization(n int) (callers []context.Context) {
	w.t.Helper()
	largeCell := tenancy.OrganizationPolicy{
		Organization: "crowd", Weight: cell.WeightDefault, Epoch: 1,
	}
	var tenants []tenancy.TenantPolicy
	for i := range n {
		id := cell.TenantID(fmt.Sprint("crowd-", i))
		tenants = append(tenants,
			tenancy.TenantPolicy{
				Tenant: id, Organization: "crowd", Weight: cell.WeightDefault, Epoch: 1,
			})
		callers = append(callers, as(w.t.Context(), application(id)))
	}
	err := w.Configure(w.t.Context(), []tenancy.OrganizationPolicy{largeCell}, tenants)
	if err != nil {
		w.t.Fatal(err)
	}
	return callers
}

func TestHungReceiverDelaysOnlyItsOrganization(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeReceivers(t)
		w := startCell(t, func(c *cellserver.Config) {
			f.configure(c)
			c.Links.PostsMax = 32
		})
		largeCell := w.openOrganization(41)
		for _, tenant := range largeCell[1:] {
			w.endWithCallback(tenant, "slow")
		}
		time.Sleep(time.Second)
		w.endWithCallback(w.globex, "fast")
		f.wantPosts("fast", 1)

		// Once the receiver is known to be slow, it does not delay its own organization either.
		time.Sleep(45 * time.Second)
		w.endWithCallback(largeCell[0], "fast")
		f.wantPosts("fast", 2)
	})
}

func TestSchedulesDelayOnlyTheirOrganization(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		for _, tenant := range w.openOrganization(scheduleservice.FiringLanesMax + 10) {
			w.newSchedule(tenant, "s", cronSpec("@every 10s", pb.Overlap_OVERLAP_ALLOW))
		}
		w.newSchedule(w.globex, "s", cronSpec("@every 11s", pb.Overlap_OVERLAP_ALLOW))
		release := w.log.hold()
		time.Sleep(12 * time.Second)
		synctest.Wait()
		waiting := map[string]int{}
		w.Stats().Queued(func(c *leader.Call) {
			owner, _, _ := strings.Cut(string(c.Change.Object.Lane.Tenant), "-")
			waiting[owner]++
		})
		if waiting["globex"] != 1 || waiting["crowd"] > scheduleservice.FiringLanesPerShareMax {
			t.Errorf("while the log stalls, the waiting firings are %v", waiting)
		}
		release()
		time.Sleep(time.Second)
		last := as(t.Context(),
			application(cell.TenantID(fmt.Sprint("crowd-", scheduleservice.FiringLanesMax))))
		if n := w.scheduleStatus(last, "s").GetSubmitted(); n != 1 {
			t.Errorf("a tenant of the organization has %d jobs, want 1", n)
		}
	})
}

func TestAPausedTenantsSchedulesWriteNothing(t *testing.T) {
	for name, pause := range map[string]tenancy.Pause{
		"everything": {}, "rejecting": {Refuse: true}, "a class": {Class: cell.ClassBatch},
		"an operation": {Operation: "op"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				configure := func(p tenancy.TenantPolicy) {
					if err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{p}); err != nil {
						t.Fatal(err)
					}
				}
				spec := cronSpec("@every 1s", pb.Overlap_OVERLAP_ALLOW)
				spec.Job.Class = batch
				for i := range 3 * scheduleservice.TurnSchedulesMax {
					w.newSchedule(w.acme, fmt.Sprint("s", i), spec)
				}
				pause.Since = w.Now()
				policy := paused(t, pause)
				policy.Weight, policy.Epoch = cell.WeightDefault, 1
				configure(policy)
				before := len(w.log.proposed())
				time.Sleep(30*time.Second + time.Millisecond)
				status := w.scheduleStatus(w.acme, "s0")
				n := len(w.log.proposed()) - before
				if n > 0 || !strings.Contains(status.GetRefusal(), "paused") {
					t.Errorf("%d entries were written; the status is %v", n, status)
				}
				if pause.Operation != "" {
					spec.Job.Operation = "other"
					w.newSchedule(w.acme, "other", spec)
					time.Sleep(3500 * time.Millisecond)
					if n := w.scheduleStatus(w.acme, "other").GetSubmitted(); n != 3 {
						t.Errorf("another operation's schedule has %d jobs, want 3", n)
					}
				}
				policy.Pauses = ""
				configure(policy)
				time.Sleep(2 * time.Second)
				status = w.scheduleStatus(w.acme, "s0")
				if status.GetSubmitted() == 0 || status.GetSubmitted()+status.GetMissed() < 31 {
					t.Errorf("after the pause, the status is %v", status)
				}
			})
		})
	}
}

func TestEditsKeepARunThatWaitsForItsSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		spec := cronSpec("*/10 * * * *", pb.Overlap_OVERLAP_ALLOW)
		spec.Spread = durationpb.New(5 * time.Minute)
		w.newSchedule(w.acme, "s", spec)
		time.Sleep(10 * time.Minute)
		spec.Cron = "9 * * * *"
		_, paused := w.Schedules().PauseSchedule(w.acme, &pb.PauseScheduleRequest{Id: "s"})
		_, resumed := w.Schedules().ResumeSchedule(w.acme, &pb.ResumeScheduleRequest{Id: "s"})
		_, updated := w.Schedules().UpdateSchedule(w.acme, &pb.UpdateScheduleRequest{
			Id: "s", Spec: spec,
		})
		time.Sleep(6 * time.Minute)
		if status := w.scheduleStatus(w.acme, "s"); status.GetSubmitted() != 1 {
			t.Errorf("the status is %v (%v, %v, %v)", status, paused, resumed, updated)
		}
	})
}
