package worker

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// If a Lease acknowledged a response too early, the cell would take that response's jobs back.
func TestOnlyReportsWithoutAGapCountAsAnswered(t *testing.T) {
	var f flight
	for range ReportsInFlightMax {
		f.open(1, 1)
	}
	var got []int64
	for _, sequence := range []int64{8, 2, 1, 4, 5, 3, 7, 6} {
		f.close(sequence, 1, 1)
		got = append(got, f.answered)
	}
	if !slices.Equal(got, []int64{0, 0, 2, 2, 2, 5, 5, 8}) || f != (flight{sent: 8, answered: 8}) {
		t.Errorf("answered %v, and in the end %+v", got, f)
	}
}

// With one Report in flight, a freed slot must wait for its response before requesting a job.
func TestReportsInFlightKeepSlotsBusy(t *testing.T) {
	busy := func(reports int) (share float64) {
		synctest.Test(t, func(t *testing.T) {
			c := newFakeCell()
			c.inFlight = reports
			for i := range 600 {
				c.addTimed(1, 2*roundTrip+time.Duration(i*7%11)*roundTrip/5)
			}
			r := startTimed(t, c, Config{Slots: 8, Prefetch: 2, ReportsInFlight: reports})
			time.Sleep(200 * roundTrip)
			share = r.worker.Stats().Utilisation()
			mustStop(t, r)
			if got := c.tally(); got.leased+got.freed+len(got.violations) > 0 {
				t.Errorf("tally %+v", got)
			}
		})
		return share
	}
	if one, four := busy(1), busy(4); four < one+0.05 {
		t.Errorf("slots are busy %.2f of the time with one Report, and %.2f with four", one, four)
	}
}

// frugalCell grants at most two jobs per response, like a cell whose log entries are full.
type frugalCell struct{ slowCell }

func (c frugalCell) Report(
	ctx context.Context, req *fairleadv1.ReportRequest,
) (*fairleadv1.ReportResponse, error) {
	req = proto.CloneOf(req)
	req.MaxJobs = min(req.GetMaxJobs(), 2)
	return c.slowCell.Report(ctx, req)
}

// A Lease lists every job that the worker holds, so it is too costly to send after each partial
// grant.
func TestPartialGrantsOpenNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCell()
		c.add(1000, nil)
		far := slowCell{fakeCell: c, travel: func() { time.Sleep(roundTrip / 2) }}
		r := start(t, frugalCell{far}, Config{Slots: 1, Prefetch: 40},
			func(context.Context, *Task) (client.Payload, error) {
				time.Sleep(roundTrip / 3)
				return client.Payload{}, nil
			})
		time.Sleep(20 * roundTrip)
		if st := r.worker.Stats(); st.LeaseCalls > 2 || st.ReportCalls < 10 {
			t.Errorf("%d Leases and %d Reports, want at most 2 and at least 10",
				st.LeaseCalls, st.ReportCalls)
		}
		mustStop(t, r)
	})
}

// lateCell blocks the first Report until it is released.
type lateCell struct {
	*fakeCell

	release chan struct{}
}

func (c lateCell) Report(
	ctx context.Context, req *fairleadv1.ReportRequest,
) (*fairleadv1.ReportResponse, error) {
	answer, err := c.fakeCell.Report(ctx, req)
	if req.GetSequence() == 1 {
		<-c.release
	}
	return answer, err
}

func TestLateResponseBlocksNewerReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := lateCell{newFakeCell(), make(chan struct{})}
		c.inFlight = 3
		c.add(100, nil)
		r := start(t, c, Config{Slots: 1, Prefetch: 4, ReportsInFlight: 3},
			func(context.Context, *Task) (client.Payload, error) {
				time.Sleep(time.Millisecond)
				return client.Payload{}, nil
			})
		time.Sleep(time.Second)
		if st := r.worker.Stats(); st.ReportCalls != 3 || st.Pending+st.Queued > 5 {
			t.Errorf("want 3 Reports and at most 5 jobs held: %+v", st)
		}
		close(c.release)
		time.Sleep(time.Second)
		mustStop(t, r)
		if got := c.tally(); got.done != 100 || got.freed+len(got.violations) > 0 {
			t.Errorf("tally %+v", got)
		}
	})
}

// A large window is split over several Reports, so that the cell can pipeline them. A small window
// is not split.
func TestReportsShareALargeWindow(t *testing.T) {
	for _, tt := range []struct{ capacity, reports, want int }{
		{1000, 4, 250}, {1000, 1, reportOutcomesMax}, {40, 4, 40}, {100, 4, reportShareMin},
	} {
		l := newLedger(tt.capacity, newVisit(assignment{}, nil))
		for range tt.capacity {
			l.release(&attempt{pipeline: l.home})
		}
		if got := len(l.takeEnded(l.home, tt.reports)); got != tt.want {
			t.Errorf("%+v: a Report takes %d", tt, got)
		}
	}
}
