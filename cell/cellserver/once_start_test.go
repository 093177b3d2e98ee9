package cellserver_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func atLevelMin(c *cellserver.Config) { c.Leader.Level = cell.LevelMin }

// pollConfirming is pollAsSDK for a worker that confirms starts.
func (w *testCell) pollConfirming(sequence int64, operation string) []*pb.JobLease {
	return w.lease(w.worker, &pb.LeaseRequest{
		Session: "s", Operations: []string{operation}, Slots: 1, Sequence: sequence,
		ConfirmsStarts: true,
	})
}

func startRequest(session string, l *pb.JobLease) *pb.ReportRequest {
	return &pb.ReportRequest{Session: session, Extensions: []*pb.Extension{
		{JobId: l.GetJobId(), Token: l.GetToken(), Unstarted: true, Start: true},
	}}
}

// mayStart asks for the start of a lease, and reports whether it was confirmed.
func (w *testCell) mayStart(l *pb.JobLease) bool {
	return len(w.report(w.worker, startRequest("s", l)).GetStarts()) == 1
}

// loseLease ends a lease without an outcome, and returns the cell that then has its job.
func (p *pair) loseLease(how string) *testCell {
	w := p.cells[0]
	switch how {
	case "exit":
		w.report(w.worker, &pb.ReportRequest{Session: "s", ExitCause: exitCause})
	case "election":
		w.elect()
		w.pollConfirming(2, "other")
	case "unlisted":
		w.pollConfirming(2, "other")
	case "restart":
		w = w.restarted()
	case "migration":
		p.stage(batch)
		p.copy(batch, 0)
		p.switchOver(batch)
		w = p.cells[1]
	}

	time.Sleep(2 * time.Minute)
	return w
}

func TestOnlyAConfirmedStartFailsAnAtMostOnceJob(t *testing.T) {
	for _, name := range []string{"expiry", "exit", "election", "unlisted", "restart", "migration"} {
		for stage, confirmed := range map[string]bool{"unconfirmed": false, "confirmed": true} {
			t.Run(name+"/"+stage, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := openPair(t, nil)
					w := p.cells[0]
					id := w.submit(w.acme, onceJob())
					l := w.pollConfirming(1, "op")[0]
					if !l.GetConfirmStart() || (confirmed && !w.mayStart(l)) {
						t.Errorf("the start of %v was not confirmed", l)
					}

					w = p.loseLease(name)

					if w.mayStart(l) {
						t.Error("a lost lease may start")
					}
					if confirmed {
						w.wantLost(id)
					} else {
						w.wantState(w.acme, id, engine.Ready)
					}
					w.checkInvariants()
				})
			})
		}
	}
}

func TestAStartIsConfirmedAgainAfterALostResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, onceJob())
		l := w.pollConfirming(1, "op")[0]

		first := w.mayStart(l)
		w.elect()
		if !first || !w.mayStart(l) {
			t.Error("the start was not confirmed twice")
		}
		if other := w.report(w.worker, startRequest("other", l)); len(other.GetStarts()) > 0 {
			t.Error("another session may start the job")
		}

		// A worker that gives up on the response knows that it has not called the handler.
		w.reportOne(released(l, &pb.Release{}))
		w.wantState(w.acme, id, engine.Ready)
	})
}

func TestAStartWaitsForAFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		a, b := p.cells[0], p.cells[1]
		a.submit(a.acme, onceJob())
		l := a.pollConfirming(1, "op")[0]
		p.stage(batch)
		p.copy(batch, 0)

		p.fence(batch)
		if a.mayStart(l) {
			t.Error("a fenced lane confirmed a start that the target cannot know of")
		}

		p.copy(batch, 0)
		p.commit(batch)
		if !b.mayStart(l) {
			t.Error("the target did not confirm the start")
		}
	})
}

func TestAStartRacesWithACancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, onceJob())
		l := w.pollConfirming(1, "op")[0]

		var resp *pb.ReportResponse
		w.inOneEntry(func() (err error) {
			_, err = w.Jobs().CancelJob(w.acme, &pb.CancelJobRequest{JobId: id})
			return err
		}, func() (err error) {
			resp, err = w.Workers().Report(w.worker, startRequest("s", l))
			return err
		})

		if len(resp.GetStarts()) > 0 || len(resp.GetCancels()) != 1 {
			t.Errorf("the worker of a cancelled job gets %v", resp)
		}
		w.checkInvariants()
	})
}

func TestOtherLeasesNeedNoConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := startCell(t, nil), startCell(t, atLevelMin)
		w.submit(w.acme, &pb.JobSpec{Operation: "plain"})
		w.submit(w.acme, onceJob())
		old.submit(old.acme, onceJob())

		for name, l := range map[string]*pb.JobLease{
			"an ordinary job":    w.pollConfirming(1, "plain")[0],
			"an earlier worker":  w.leaseOne(w.worker, "earlier", "op"),
			"the previous level": old.pollConfirming(1, "op")[0],
		} {
			if l.GetConfirmStart() {
				t.Errorf("%s needs a confirmation", name)
			}
		}
	})
}

func TestAStartNeedsItsLevel(t *testing.T) {
	for _, level := range []int{cell.LevelMin, cell.Level16} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, atLevelMin)
			w.RaiseLevel(level)
			w.submit(w.acme, onceJob())

			w.mayStart(w.pollConfirming(1, "op")[0])

			kindStart := false
			w.rewritten(func(f engine.Fact) {
				_, isStart := f.(*engine.StartFact)
				kindStart = kindStart || isStart
			})
			if kindStart != (level == cell.Level16) {
				t.Errorf("at level %d, the log has a start: %v", level, kindStart)
			}
		})
	}
}

// leaseUnconfirmed leases the one waiting job to a new session.
func (w *testCell) leaseUnconfirmed(session string) *pb.JobLease {
	w.t.Helper()
	leases := w.lease(w.worker, &pb.LeaseRequest{
		Session: session, Operations: []string{"op"}, ConfirmsStarts: true,
	})
	if len(leases) != 1 {
		w.t.Fatalf("the session %s has %d leases", session, len(leases))
	}
	return leases[0]
}

func TestAJobThatKillsWorkersBeforeItsStartFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, onceJob())

		for round := range 2 { // a retry gets new attempts, but no more than that
			losses := 0
			for ; losses < engine.AttemptsKept && w.job(w.acme, id).GetFinishTime() == nil; losses++ {
				w.leaseUnconfirmed(fmt.Sprintf("s%d-%d", round, losses))
				time.Sleep(time.Minute)
			}

			j := w.wantState(w.acme, id, engine.Failed)
			if losses <= engine.AttemptsKept/2 || strings.Contains(j.GetError(), "may have started") {
				t.Fatalf("round %d: after %d losses, the error is %q", round, losses, j.GetError())
			}
			w.mustRetryJob(&pb.RetryJobRequest{JobId: id})
		}
	})
}

func TestLeasesThatWorkersReturnedAreNoLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, onceJob())
		for range engine.AttemptsKept { // as draining workers do
			w.reportOne(released(w.leaseUnconfirmed("s"), &pb.Release{}))
		}

		w.leaseUnconfirmed("lost")
		time.Sleep(time.Minute)

		w.wantState(w.acme, id, engine.Ready)
		w.checkInvariants()
	})
}
