package cellserver_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// fillTenants creates a tenant for each number, with that many jobs.
func (w *testCell) fillTenants(jobs []int) (total int64) {
	for i, n := range jobs {
		p := tenancy.TenantPolicy{
			Tenant: cell.TenantID(fmt.Sprint("t", i)), Weight: cell.WeightDefault, Epoch: 1,
		}
		if err := w.Configure(w.t.Context(), nil, []tenancy.TenantPolicy{p}); err != nil {
			w.t.Fatal(err)
		}
		for j := range n {
			spec := &pb.JobSpec{Operation: "op", Class: pb.Class(1 + j%2)}
			w.submit(as(w.t.Context(), application(p.Tenant)), spec)
		}
		total += int64(n)
	}
	return total
}

func (w *testCell) cancelledOfAll() int64 {
	synctest.Wait()
	resp, err := w.Scans().ScanCell(w.onCall(), &pb.ScanCellRequest{
		Kind: pb.ScanKind_SCAN_KIND_COUNT, Filter: inStates(engine.Cancelled), Limit: 1,
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetGroups()[0].GetGroup().GetJobs()
}

// wantPace follows a cancellation until total jobs are cancelled. No second may have many more
// than rate, and the whole may not take much longer than that rate needs.
func (w *testCell) wantPace(before, total, rate int64) {
	w.t.Helper()
	for second := range (total-before)/rate*11/10 + 2 {
		time.Sleep(time.Second)
		now := w.cancelledOfAll()
		if now-before > rate+max(1, rate/5) {
			w.t.Fatalf("%d jobs in second %d, want about %d", now-before, second, rate)
		}
		before = now
	}
	if before != total {
		w.t.Fatalf("only %d of %d jobs were cancelled in time", before, total)
	}
}

func pacedCancel(rate int64) *pb.ChangeCellBulkRequest {
	return &pb.ChangeCellBulkRequest{Id: "all", Spec: &pb.BulkSpec{Action: bulkCancel, Rate: rate}}
}

func TestCrossTenantRateHoldsForAllTenantsTogether(t *testing.T) {
	for name, jobs := range map[string][]int{
		"one job each":  slices.Repeat([]int{1}, 43),
		"equal tenants": slices.Repeat([]int{25}, 8),
		"one is large":  append(slices.Repeat([]int{2}, 30), 200),
	} {
		for _, rate := range []int64{1, 5, 50} {
			t.Run(fmt.Sprint(name, "/", rate), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := startCell(t, nil)
					total := w.fillTenants(jobs)
					w.changeAll(pacedCancel(rate))
					w.wantPace(0, total, rate)

					time.Sleep(2 * time.Second)
					if b := w.changeAll(pacedCancel(rate)); b.GetTenantsUnfinished() > 0 {
						t.Errorf("it has not finished: %v", b)
					}
				})
			})
		}
	}
}

// All parts are overdue after an outage.
func TestCrossTenantRateHoldsAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		total := w.fillTenants(slices.Repeat([]int{10}, 20))
		w.changeAll(pacedCancel(5))
		time.Sleep(time.Second)

		before := w.cancelledOfAll()
		w.Follow()
		time.Sleep(time.Minute)
		if err := w.Lead(w.log); err != nil {
			t.Fatal(err)
		}
		w.wantPace(before, total, 5)
	})
}

func TestCrossTenantRateDelaysNoOtherOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.fillTenants(slices.Repeat([]int{2}, 100))
		w.changeAll(pacedCancel(1))

		w.fillBoth(100)
		id := w.beginBulk(&pb.BulkSpec{Action: bulkCancel})
		if b := w.bulkAfter(5*time.Second, id); b.GetChanged() != 100 {
			t.Errorf("a tenant's own operation waits: %v", b)
		}
	})
}

func TestRateShareNeedsItsLevelToBeStored(t *testing.T) {
	for level, afterRestart := range map[int]int64{cell.LevelMin: 20, cell.Level16: 5} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, func(c *cellserver.Config) { c.Leader.Level = level })
			total := w.fillTenants(slices.Repeat([]int{10}, 20))
			start := pacedCancel(20)
			start.RateSharePpm = wire.WholeRate / 4
			w.changeAll(start)

			time.Sleep(10 * time.Second)
			before := w.cancelledOfAll()
			if before < 45 || before > 50 {
				t.Errorf("at level %d, %d jobs in ten seconds, want 50", level, before)
			}

			w = w.restarted()
			time.Sleep(5 * time.Second) // the turns that were queued before
			w.wantPace(w.cancelledOfAll(), total, afterRestart)
		})
	}
}
