package controlserver

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func (f *fakeAgents) pausedTenants() (n int) {
	f.set(func() {
		for _, t := range f.tenants {
			n += min(1, len(t.GetPauses()))
		}
	})
	return n
}

// A pause for all tenants reaches those with jobs first, and delays no other change for long.
func TestOperationPauseIsSentInPieces(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		east := c.openCellWithPlan()
		const tenants, busy = 2*policiesPerCall + 1, "t999"
		for i := range tenants {
			c.check(c.Tenants().CreateTenant(c.ctx, &pb.CreateTenantRequest{
				Id: fmt.Sprint("t", i),
			}))
		}
		east.set(func() { east.use[busy] = &pb.TenantUse{Tenant: busy, Jobs: 1} })
		<-time.After(measureInterval(c.cfg.Reconcile.Placement.Hour) + time.Second)
		east.set(func() { east.latency = pauseConfirmTimeout / 10 }) // it takes four or five calls
		pending := make(chan []string, 1)
		go func() {
			resp, err := c.Tenants().PauseOperation(c.ctx,
				&pb.PauseOperationRequest{Operation: "op"})
			if err != nil {
				t.Error(err)
			}
			pending <- resp.GetPendingCells()
		}()
		synctest.Wait()
		c.check(c.Tenants().UpdateTenant(c.ctx, &pb.UpdateTenantRequest{
			Id: "t0", Weight: new(2.0),
		}))
		if n := east.pausedTenants(); n == tenants || len(east.tenant(busy).GetPauses()) == 0 {
			t.Errorf("another change waited for %d tenants, and the busy one has %v",
				n, east.tenant(busy))
		}
		if cells := <-pending; len(cells) > 0 || east.pausedTenants() != tenants {
			t.Errorf("%d tenants are paused, and %v are pending", east.pausedTenants(), cells)
		}

		east.set(func() { east.latency, east.fail = 0, errors.New("down") })
		resp, err := c.Tenants().ResumeOperation(c.ctx, &pb.ResumeOperationRequest{Operation: "op"})
		if err != nil || len(resp.GetPendingCells()) != 1 {
			t.Errorf("while the cell is down: %v, %v", resp, err)
		}
		east.set(func() { east.fail = nil })
		<-time.After(2 * configureRetryDelay)
		if n := east.pausedTenants(); n > 0 {
			t.Errorf("%d tenants are still paused", n)
		}
	})
}
