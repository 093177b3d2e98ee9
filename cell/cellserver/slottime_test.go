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

// A leader must not count the attempts that it adopts, after an election or from another cell.
func TestEachAttemptIsCountedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		measure := func(want int64) (since time.Time) {
			t.Helper()
			resp, err := w.Tenancy().MeasureDemand(t.Context(), &fairleadv1.MeasureDemandRequest{})
			if err != nil || resp.GetTenants()[0].GetStarted() != want {
				t.Fatalf("got %v and the error %v, want %d attempts", resp, err, want)
			}
			return resp.GetCountTime().AsTime()
		}

		w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		measure(0)
		lease := w.leaseOne(w.worker, "s", "op")
		first := measure(1)

		time.Sleep(time.Second)
		w.Follow()
		if err := w.Lead(w.log); err != nil {
			t.Fatal(err)
		}
		outcomes := []*fairleadv1.Outcome{succeeded(lease, "1")}
		w.report(w.worker, &fairleadv1.ReportRequest{Session: "s", Outcomes: outcomes})
		if second := measure(0); !second.After(first) {
			t.Errorf("the new leader counts from %v, and the old one from %v", second, first)
		}
	})
}
