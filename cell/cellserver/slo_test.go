package cellserver_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// recordedWaits returns the record of acme's interactive jobs, whose SLO is 5 s.
func (w *testCell) recordedWaits() *fairleadv1.LedgerLane {
	w.t.Helper()
	resp, err := w.Ledger().GetLedger(w.t.Context(), &fairleadv1.GetLedgerRequest{Tenant: "acme"})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetHours()[0].GetLanes()[0]
}

func (w *testCell) wantWaits(onTime, late, overdue int64) *fairleadv1.LedgerLane {
	w.t.Helper()
	l := w.recordedWaits()
	if l.GetOnTime() != onTime || l.GetLate() != late || l.GetOverdue() != overdue {
		w.t.Errorf("%d on time, %d late and %d overdue, want %d, %d and %d",
			l.GetOnTime(), l.GetLate(), l.GetOverdue(), onTime, late, overdue)
	}
	return l
}

// runAll runs every ready job.
func (w *testCell) runAll() {
	req := &fairleadv1.ReportRequest{Session: "s"}
	for _, l := range w.lease(w.worker,
		&fairleadv1.LeaseRequest{Session: "s", Operations: []string{"op"}, Slots: 100}) {
		req.Outcomes = append(req.Outcomes, succeeded(l, "1"))
	}
	w.report(w.worker, req)
}

// The SLO is relaxed at each second between two of the leader's reports.
func TestJobsThatAreNoLongerOverdueCountOnce(t *testing.T) {
	for phase := range 5 {
		for _, wait := range []time.Duration{0, 12 * time.Second} {
			t.Run(fmt.Sprint(phase, "/", wait), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { relaxSLO(t, time.Duration(phase)*time.Second, wait) })
			})
		}
	}
}

// relaxSLO makes 3 overdue jobs timely again, and after a wait runs them with 8 others.
func relaxSLO(t *testing.T, phase, wait time.Duration) {
	w := openRecorded(t)
	for range 3 {
		w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
	}
	time.Sleep(20500*time.Millisecond + phase)
	w.wantWaits(0, 0, 3)

	relaxed := tenancy.TenantPolicy{Tenant: "acme", Weight: cell.WeightDefault, Epoch: 2}
	relaxed.Terms.SetObjective(cell.ClassInteractive,
		tenancy.Objective{PPM: 950_000, Within: time.Hour})
	if err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{relaxed}); err != nil {
		t.Fatal(err)
	}
	if wait > 0 {
		time.Sleep(wait)
		w.wantWaits(0, 0, 0)
	}

	for range 8 {
		w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
	}
	w.runAll()
	w.wantWaits(11, 0, 0)
	time.Sleep(time.Minute)
	w.wantWaits(11, 0, 0)
}
