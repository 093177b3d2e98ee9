package controlserver

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// startJobs gives the cell a new leader, under which a tenant starts jobs at a steady rate. It
// claims to have started some before.
func (f *fakeAgents) startJobs(tenant string, before int64, rate float64) {
	began := time.Now()
	f.set(func() {
		f.countTime = timestamppb.New(began)
		f.onMeasure = func() {
			started := before + int64(rate*time.Since(began).Seconds())
			f.set(func() { f.use[cell.TenantID(tenant)] = &pb.TenantUse{Tenant: tenant, Started: started} })
		}
	})
}

// busiestTraffic returns the traffic of the only cell, and the assignment of its busiest tenant.
func (c *cluster) busiestTraffic() (*pb.Traffic, *pb.Assignment) {
	c.t.Helper()
	shown, err := c.Placement().ShowPlacement(c.ctx, &pb.ShowPlacementRequest{Busiest: true, PageSize: 2})
	if err != nil || shown.GetNextPageToken() != "" {
		c.t.Fatalf("got %v and the error %v, want a single page", shown, err)
	}
	return shown.GetCells()[0].GetTraffic(), shown.GetAssignments()[0]
}

func TestJobRateIsShownAtOnce(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		east := c.openCell("east", 0, nil)
		for i := range 5 {
			c.tenantIn(fmt.Sprint("t", i), nil)
		}
		wantRate := func(when string, want float64) {
			t.Helper()
			all, busiest := c.busiestTraffic()
			for _, got := range []*pb.Traffic{all, busiest.GetTraffic()} {
				if busiest.GetTenant() != "t3" || math.Abs(got.GetJobsPerSecond()-want) > want/5 {
					t.Errorf("%s: got %v and %v, want %v jobs a second of t3", when, all, busiest, want)
				}
			}
		}
		wantUnknown := func(when string) {
			t.Helper()
			if all, _ := c.busiestTraffic(); all.JobsPerSecond != nil {
				t.Errorf("%s: got %v, want no rate", when, all)
			}
		}

		c.advance(time.Minute)
		wantUnknown("with a cell that does not count attempts")

		east.startJobs("t3", 0, 50)
		c.advance(2 * time.Minute)
		wantRate("once the cell counts them", 50)

		east.startJobs("t3", 0, 50)
		c.advance(30 * time.Second)
		wantRate("after the cell's election", 50)

		c.group.follow()
		c.group.lead()
		synctest.Wait()
		c.advance(25 * time.Second)
		wantRate("after the control plane's election", 50)

		east.set(func() { east.fail = errors.New("down") })
		c.advance(time.Minute)
		wantUnknown("while the cell is down")
	})
}

func TestImportBeforeTheFirstMeasurement(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		east := c.openCell("east", 0, nil)
		c.tenantIn("acme", nil)
		east.startJobs("acme", 10_000, 0)
		c.advance(100 * time.Second)

		all, acme := c.busiestTraffic()
		for _, got := range []*pb.Traffic{all, acme.GetTraffic()} {
			if got.GetJobsPerSecond() != 0 || math.Abs(got.GetJobsPerSecondPeak()-100) > 15 {
				t.Errorf("got %v, want no jobs now and 100 a second in this hour", got)
			}
		}
	})
}

func TestLateArrivalIsNotExtrapolated(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const hour = 100 * time.Second
		c.cfg.Reconcile.Placement.Hour = placement.HourLength(hour)
		east := c.openCell("east", 0, nil)

		c.advance(time.Until(time.Now().Truncate(hour).Add(2*hour - 20*time.Second)))
		c.tenantIn("acme", nil)
		east.startJobs("acme", 0, 50)
		c.advance(25 * time.Second)
		if got := new(c.machine.View().Profile("acme")).Latest(); got.Started != 20*50 {
			t.Errorf("got %+v, want the attempts of 20 seconds", got)
		}
	})
}

func TestJobCountsAreStored(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.cfg.Reconcile.Placement.Hour = placement.HourLength(10 * time.Second)
		east := c.openCell("east", 0, nil)
		c.tenantIn("acme", nil)
		c.tenantIn("idle", nil)
		east.startJobs("acme", 0, 50)

		c.advance(30 * time.Second)
		for id, want := range map[cell.TenantID]int64{"acme": 500, "idle": 0} {
			got := new(c.machine.View().Profile(id)).Latest()
			if got.Hour == 0 || got.Started != want || !got.Counted {
				t.Errorf("%s has %+v, want %d attempts", id, got, want)
			}
		}
	})
}

func TestHealthReportsFullCells(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		reported := func() (text string) {
			if _, err := c.CellService().ListCells(c.ctx, &pb.ListCellsRequest{}); err != nil {
				t.Fatal(err)
			}
			for _, p := range problem.Summarize(c.Health()).GetProblems() {
				if p.GetKind() == problem.TenantsRejected {
					text = fmt.Sprintln(text, p.GetSummary(), p.GetDetail())
				}
			}
			return text
		}

		c.cfg.Reconcile.Placement.TenantsMax = 4
		c.openCell("east", 0, nil)
		for i := range 4 {
			if got := reported(); got != "" {
				t.Errorf("with %d tenants: %s", i, got)
			}
			c.tenantIn(fmt.Sprint("t", i), nil)
		}
		if _, err := c.Tenants().CreateTenant(c.ctx, &pb.CreateTenantRequest{Id: "late"}); err == nil {
			t.Fatal("a full cell took a tenant")
		}

		c.advance(time.Minute)
		for _, want := range []string{"east has 4 tenants, but the limit is 4", "No cell can take late."} {
			if got := reported(); !strings.Contains(got, want) {
				t.Errorf("got %q, want it to contain %q", got, want)
			}
		}

		c.openCell("west", 0, nil)
		c.openCell("north", 0, nil)
		c.advance(time.Minute)
		if got := reported(); got != "" {
			t.Errorf("with more cells: %s", got)
		}
	})
}

// Whale detection reads the rejections and the backlog from the profile.
func TestRejectionsAndBacklogReachTheProfile(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.cfg.Reconcile.Placement.Hour = placement.HourLength(10 * time.Second)
		east := c.openCell("east", 0, nil)
		c.tenantIn("acme", nil)

		began := time.Now()
		report := func() {
			rejections := int64(2 * time.Since(began).Seconds())
			east.use["acme"] = &pb.TenantUse{
				Tenant: "acme", Limited: rejections, Jobs: 7, Bytes: 900,
			}
		}
		east.set(func() { east.onMeasure = func() { east.set(report) } })
		c.advance(30 * time.Second)

		got := new(c.machine.View().Profile("acme")).Latest()
		if got.Limited != 20 || got.P95 != (placement.Load{Jobs: 7, Bytes: 900}) {
			t.Errorf("got %+v, want 20 rejections, and 7 jobs of 900 bytes in all", got)
		}
	})
}
