package cellserver_test

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A replica whose clock is an hour behind the log leads at once. Relative delays keep their length,
// and absolute times follow the wall clock.
func TestLogAheadOfTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		w.Follow()
		w.Apply(1000, engine.AppendEntry(nil, &engine.Entry{Time: w.Now().Add(time.Hour)}))
		if err := w.Lead(w.log); err != nil {
			t.Fatal(err)
		}
		w.log.index = 1000
		in := func(d time.Duration) *timestamppb.Timestamp {
			return timestamppb.New(time.Now().Add(d))
		}
		delayed := w.submit(w.acme, &fairleadv1.JobSpec{
			Operation: "op", Delay: durationpb.New(time.Minute),
		})
		appointed := w.submit(w.acme, &fairleadv1.JobSpec{
			Operation: "op", NotBefore: in(2 * time.Hour),
		})
		dying := w.submit(w.acme, &fairleadv1.JobSpec{
			Operation: "op", Deadline: in(10 * time.Minute),
		})

		time.Sleep(59 * time.Second)
		w.wantState(w.acme, delayed, engine.Delayed)
		time.Sleep(9 * time.Second) // a minute on a clock that runs 10% slower, plus one check
		w.wantState(w.acme, delayed, engine.Ready)
		time.Sleep(8 * time.Minute)
		w.wantState(w.acme, dying, engine.Ready)
		time.Sleep(time.Minute)
		w.wantState(w.acme, dying, engine.Expired)
		time.Sleep(109 * time.Minute)
		w.wantState(w.acme, appointed, engine.Delayed)
		time.Sleep(time.Minute)
		w.wantState(w.acme, appointed, engine.Ready)
	})
}

// The cell follows a forward clock jump only if the other replicas' clocks confirm it. Jobs with an
// absolute start time then become due, and leases stay valid.
func TestClockSetWhileLeading(t *testing.T) {
	for name, doubted := range map[string]bool{"borne out": false, "doubted": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var off atomic.Int64
				w := startCell(t, func(c *cellserver.Config) {
					c.Wall = func() time.Time { return time.Now().Add(time.Duration(off.Load())) }
					c.DoubtsClock = func() bool { return doubted }
				})
				running := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
				l := w.leaseOne(w.worker, "s", "op")
				appointed := w.submit(w.acme, &fairleadv1.JobSpec{
					Operation: "op", NotBefore: timestamppb.New(time.Now().Add(time.Hour)),
				})
				off.Store(int64(time.Hour))
				time.Sleep(2 * time.Second)
				want := engine.Ready
				if doubted {
					want = engine.Delayed
				}
				w.wantState(w.acme, appointed, want)
				w.report(w.worker, &fairleadv1.ReportRequest{
					Session: "s", Outcomes: []*fairleadv1.Outcome{succeeded(l, "1")},
				})
				w.wantState(w.acme, running, engine.Succeeded)

				off.Store(0) // stepping back must not delay anything by an hour
				later := w.submit(w.acme, &fairleadv1.JobSpec{
					Operation: "op", Delay: durationpb.New(10 * time.Second),
				})
				time.Sleep(13 * time.Second)
				w.wantState(w.acme, later, engine.Ready)
			})
		})
	}
}

// A replica may start with a fast clock that is corrected while it follows.
func TestCorrectedClockDoesNotReachTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var off atomic.Int64
		off.Store(int64(time.Hour))
		cfg := cellserver.DefaultConfig("cell-1")
		cfg.Caller, cfg.Logger = callerFrom, slog.New(slog.DiscardHandler)
		cfg.Wall = func() time.Time { return time.Now().Add(time.Duration(off.Load())) }
		s, err := cellnode.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		log := newFakeLog(s.Apply)
		defer log.close()
		defer s.Close()

		s.Now()
		off.Store(0)
		if err := s.Lead(log); err != nil {
			t.Fatal(err)
		}
		if ahead := s.Now().Sub(cell.InstantOf(time.Now())); ahead != 0 {
			t.Errorf("the cell's time is %v ahead of the corrected clock", ahead)
		}
	})
}
