package controlserver

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

func (f *fakeAgents) setDown(down bool) {
	f.set(func() {
		f.fail = nil
		if down {
			f.fail = connect.NewError(connect.CodeUnavailable, errors.New("connection refused"))
		}
	})
}

// halfMoved leaves tenant ash with its interactive lane in east and its batch lane in west.
func (c *cluster) halfMoved() {
	c.t.Helper()
	m := c.moves()
	c.drive(m, c.startMove("ash", "west").GetId(),
		append(eventsUntilRamping(), switchEvents(cell.ClassBatch)...)...)
	c.advance(2 * time.Second)
}

func TestChangeOfHalfMovedTenantNeedsBothCells(t *testing.T) {
	for down, up := range map[cell.ID]cell.ID{"east": "west", "west": "east"} {
		inCluster(t, func(t *testing.T, c *cluster) {
			c.halfMoved()
			wantUnconfirmed := func(what string, err error) {
				t.Helper()
				r := rejection.From(err)
				if r.GetReason() != reasonCellBehind ||
					!strings.Contains(r.GetMessage(), string(down)) ||
					strings.Contains(r.GetMessage(), string(up)) {
					t.Errorf("%s while %s is down: %v", what, down, err)
				}
			}
			c.dialer.cell(down).setDown(true)
			_, err := c.Tenants().PauseTenant(c.ctx, &pb.PauseTenantRequest{Id: "ash"})
			wantUnconfirmed("pause", err)
			if len(c.dialer.cell(up).tenant("ash").GetPauses()) != 1 {
				t.Errorf("%s was not paused while %s is down", up, down)
			}
			_, err = c.Tenants().UpdateTenant(c.ctx, &pb.UpdateTenantRequest{
				Id: "ash", RunningMax: new(int64(8)),
			})
			wantUnconfirmed("update", err)

			c.dialer.cell(down).setDown(false)
			c.advance(3 * time.Second)
			if len(c.dialer.cell(down).tenant("ash").GetPauses()) != 1 {
				t.Errorf("%s was not paused after it returned", down)
			}
			c.dialer.cell(down).setDown(true)
			_, err = c.Tenants().ResumeTenant(c.ctx, &pb.ResumeTenantRequest{Id: "ash"})
			wantUnconfirmed("resume", err)
		})
	}
}

// A target that only receives the copy runs no jobs, so a pause does not depend on it.
func TestPauseDoesNotNeedATargetThatOnlyCopies(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		m, id := c.moves(), c.startMove("ash", "west").GetId()
		c.drive(m, id, eventsUntilRamping()[:3]...)
		c.dialer.cell("west").setDown(true)
		if _, err := c.Tenants().PauseTenant(c.ctx, &pb.PauseTenantRequest{Id: "ash"}); err != nil {
			t.Error(err)
		}

		// No class may move there until it has the pause.
		r := c.drive(m, id, eventsUntilRamping()[3:]...)
		fence := migrate.Event{
			Kind: migrate.EventFence, Class: cell.ClassBatch, Attempt: 1, Gates: passed(),
		}
		if _, err := m.Propose(c.ctx, r.ID, r.Generation, fence); err == nil {
			t.Fatal("a class is switched to a cell that has missed the pause")
		}
		c.dialer.cell("west").setDown(false)
		_, err := m.Propose(c.ctx, r.ID, r.Generation, fence)
		if got := c.dialer.cell("west").tenant("ash"); err != nil || len(got.GetPauses()) != 1 {
			t.Errorf("at the fence the target has %v: %v", got, err)
		}
	})
}

func TestExplainHalfMovedTenantAsksBothCells(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.halfMoved()
		x, err := c.Tenants().ExplainTenant(c.ctx, &pb.ExplainTenantRequest{Id: "ash"})
		if err != nil || x.GetRunning() != 6 { // each fake cell runs 3
			t.Errorf("%v, %v", x, err)
		}
	})
}

// rejectingDialer reaches cells that reject a pause of tenant ash.
type rejectingDialer struct{ *fakeDialer }

func (d rejectingDialer) Tenancy(id cell.ID, _ []state.Agent) rpc.TenancyServiceClient {
	return rejectingCell{d.cell(id)}
}

type rejectingCell struct{ *fakeAgents }

func (c rejectingCell) Configure(
	ctx context.Context, r *pb.ConfigureRequest,
) (*pb.ConfigureResponse, error) {
	for _, t := range r.GetTenants() {
		if t.GetTenant() == "ash" && len(t.GetPauses()) > 0 {
			return nil, rejection.New(connect.CodeInvalidArgument, &pb.Rejection{
				Reason: rejection.ReasonBadField, Field: "data_key",
				Message: "data_key is unknown: add it",
			})
		}
	}
	return c.fakeAgents.Configure(ctx, r)
}

// A cell that rejects one tenant's policy still confirms the changes of its other tenants.
func TestRejectedPolicyBlocksOnlyItsTenant(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		synctest.Wait()
		c.cfg.Dialer = rejectingDialer{c.dialer}
		c.openCell("east", 100, nil)
		c.tenantIn("ash", nil)
		c.tenantIn("elm", nil)
		_, err := c.Tenants().PauseTenant(c.ctx, &pb.PauseTenantRequest{Id: "ash"})
		if rejection.From(err).GetReason() != reasonCellBehind {
			t.Errorf("pausing the rejected tenant: %v", err)
		}
		if _, err := c.Tenants().PauseTenant(c.ctx, &pb.PauseTenantRequest{Id: "elm"}); err != nil {
			t.Errorf("pausing another tenant: %v", err)
		}
	})
}

// Only a cell that has just been created is worth waiting for, and not for ever.
func TestCreateTenantGivesUpOnACellWithoutAgents(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		if _, err := c.CellService().CreateCell(c.ctx, &pb.CreateCellRequest{Name: "east"}); err != nil {
			t.Fatal(err)
		}
		waitOf := func(tenant string) time.Duration {
			began := time.Now()
			_, err := c.Tenants().CreateTenant(c.ctx, &pb.CreateTenantRequest{Id: tenant})
			if rejection.From(err).GetReason() != "UNPLACED" {
				t.Errorf("%s: %v", tenant, err)
			}
			return time.Since(began)
		}

		if waited := waitOf("ash"); waited < 10*time.Second || waited > 20*time.Second {
			t.Errorf("the call waited %v for a new cell", waited)
		}
		c.advance(2 * time.Minute)
		if waited := waitOf("elm"); waited > 0 {
			t.Errorf("the call waited %v for an old cell", waited)
		}
	})
}

// A caller that times out would not learn that its tenant is saved.
func TestCreateTenantRespondsBeforeItsCallersDeadline(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		if _, err := c.CellService().CreateCell(c.ctx, &pb.CreateCellRequest{Name: "east"}); err != nil {
			t.Fatal(err)
		}

		timeouts := map[string]time.Duration{"ash": time.Second, "elm": 10 * time.Second}
		for tenant, timeout := range timeouts {
			ctx, cancel := context.WithTimeout(c.ctx, timeout)
			_, err := c.Tenants().CreateTenant(ctx, &pb.CreateTenantRequest{Id: tenant})
			if rejection.From(err).GetReason() != "UNPLACED" || ctx.Err() != nil {
				t.Errorf("with a timeout of %v: %v (the caller's context: %v)", timeout, err, ctx.Err())
			}
			cancel()
		}
	})
}
