package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Charges arrive in lumps, so they cannot tell placement how many slots a tenant holds.
func TestOneHeldSlotIsMeasuredAsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		slotTime := func() time.Duration {
			resp, err := w.Tenancy().MeasureDemand(t.Context(), &fairleadv1.MeasureDemandRequest{})
			if err != nil {
				t.Fatal(err)
			}
			return time.Duration(resp.GetTenants()[0].GetSlotTime()) * time.Microsecond
		}
		var want time.Duration
		for job := range 3 {
			w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
			lease := w.leaseOne(w.worker, "s", "op")
			for second := range 10 {
				if job == 2 && second == 5 { // a new leader counts from its election
					w.Follow()
					if err := w.Lead(w.log); err != nil {
						t.Fatal(err)
					}
					want = 0
				}
				time.Sleep(time.Second)
				want += time.Second
				if got := slotTime(); (got - want).Abs() > 50*time.Millisecond {
					t.Fatalf("job %d, second %d: the slot time is %v, want %v",
						job, second, got, want)
				}
			}
			outcomes := []*fairleadv1.Outcome{succeeded(lease, "1")}
			w.report(w.worker, &fairleadv1.ReportRequest{Session: "s", Outcomes: outcomes})
		}
	})
}
