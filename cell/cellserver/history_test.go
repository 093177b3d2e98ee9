package cellserver_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/recorder"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func openRecorded(t *testing.T) *testCell {
	return startCell(t, func(c *cellserver.Config) {
		bound := recorder.Bound{BytesMax: 1 << 20, Retention: time.Hour}
		c.ReplicateSlots = true
		c.Recorder = recorder.Open(recorder.Config{
			Dir: t.TempDir(), Events: bound, Sums: bound, Logger: c.Logger,
			Objectives: tenancy.DefaultObjectives(),
			Free:       func() (int64, error) { return 1 << 40, nil },
		})
		t.Cleanup(c.Recorder.Close)
	})
}

func TestSlotsArePricedAndLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openRecorded(t)
		<-time.After(3 * time.Minute) // an idle cell leaves no gap
		w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		leases := w.lease(w.worker,
			&fairleadv1.LeaseRequest{Session: "s", Operations: []string{"op"}, Slots: 4})
		<-time.After(5 * time.Second)
		w.report(w.worker, &fairleadv1.ReportRequest{
			Session: "s", Outcomes: []*fairleadv1.Outcome{succeeded(leases[0], "1")},
		})
		r, err := w.History().GetCostReport(t.Context(),
			&fairleadv1.GetCostReportRequest{
				From: timestamppb.New(w.Stats().Started()), SlotHourMicros: 3600,
			})
		if sum := r.GetTotal(); err != nil || sum.GetDirectMicros() != 5 ||
			sum.GetPerOnTimeJobMicros() != 20 ||
			r.GetCells()[0].GetUnrecorded().AsDuration() != 0 {
			t.Errorf("%v, %v", r, err)
		}
		logged := slices.ContainsFunc(w.log.proposed(), func(b []byte) bool {
			e, err := engine.DecodeEntry(b)
			return err == nil && e.Slots != nil
		})
		if !logged {
			t.Error("the log has no slots")
		}
	})
}

func TestHistoryRejectsBadRequests(t *testing.T) {
	h := openRecorded(t).History()
	for field, req := range map[string]*fairleadv1.GetCostReportRequest{
		"slot_hour_micros": {SlotHourMicros: -1},
		"rule":             {SlotHourMicros: 1, Rule: 9},
		"from":             {SlotHourMicros: 1, From: timestamppb.New(time.Now().Add(time.Hour))},
		"page_token":       {PageToken: "x.1"},
	} {
		_, err := h.GetCostReport(t.Context(), req)
		wantRejection(t, field, err, connect.CodeInvalidArgument, rejection.ReasonBadField, field)
	}
	_, err := h.ReadRecorder(t.Context(), &fairleadv1.ReadRecorderRequest{PageToken: "AAAA"})
	wantRejection(t, "token", err, connect.CodeInvalidArgument,
		rejection.ReasonBadField, "page_token")
}

func TestUnpinnedSlotsAreLogged(t *testing.T) {
	for _, floating := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := openRecorded(t)
			w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
			w.lease(w.worker, &fairleadv1.LeaseRequest{
				Session: "s", Operations: []string{"op"}, Slots: 4, Floating: floating,
			})
			<-time.After(5 * time.Second)

			logged := slices.ContainsFunc(w.log.proposed(), func(b []byte) bool {
				e, err := engine.DecodeEntry(b)
				return err == nil && e.Slots != nil && e.Slots.Count > 0 && e.Slots.Unpinned
			})
			if logged != floating {
				t.Errorf("floating %t: unpinned slots in the log: %t", floating, logged)
			}
		})
	}
}
