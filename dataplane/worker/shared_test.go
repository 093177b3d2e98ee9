package worker

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

var hungCell = cellFault{delay: time.Hour}

func rejectingCell(code connect.Code) cellFault {
	return cellFault{err: rejection.New(code, &pb.Rejection{Reason: "TEST", Message: "no"})}
}

// advance lets d pass and returns the worker's statistics.
func (r *running) advance(d time.Duration) Stats {
	time.Sleep(d)
	synctest.Wait()
	return r.worker.Stats()
}

func TestSharedWorkerAnnouncesItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		labels := []string{"residency=eu"}
		g.start(Config{Slots: 4, Labels: labels}).advance(0)

		assigns, lease := g.calls().assigns, g.calls().lastLease()
		if len(assigns) != 2 || assigns[0].GetShared() || !assigns[1].GetShared() ||
			assigns[1].GetCell() != "" || assigns[1].GetGroup() != 0 {
			t.Errorf("want a plain Assign and at once a shared one: %v", assigns)
		}
		if !lease.GetShared() || !slices.Equal(lease.GetLabels(), labels) ||
			lease.GetSlots() != 4 || lease.GetPrefetch() != 0 {
			t.Errorf("the Lease is %v", lease)
		}
	})
}

func TestSharedWorkerServesEveryCell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		cells := []string{"a", "A", "eu.west-1", "__proto__", strings.Repeat("x", 128)}
		r := g.start(Config{Slots: 8})

		// The second round continues each cell's sequence after its goroutines have ended.
		for round := range int64(2) {
			for _, cell := range slices.Repeat(cells, 40) {
				g.add(cell, 1, time.Millisecond)
			}
			if st := r.advance(time.Second); st.Succeeded != 200*(round+1) {
				t.Errorf("round %d: %+v", round, st)
			}

			r.advance(time.Minute)
			s := r.worker.session
			s.mu.Lock()
			for cell, p := range s.ledger.visit.pipelines {
				if p.spare > 0 || p.extending || p.link.active.Load() != nil || s.sweeping {
					t.Errorf("idle cell %s still has goroutines or a stream", cell)
				}
			}
			s.mu.Unlock()
		}

		for _, req := range g.calls().reports {
			if int(req.GetMaxJobs()) > len(req.GetOutcomes()) {
				t.Errorf("a Report requests more jobs than it ends: %v", req)
			}
		}
		if len(g.granted) > 0 {
			t.Errorf("never reported: %v", g.granted)
		}
	})
}

// A Lease lists every job held and needs a decision by the gateway, so it must stay rare.
func TestReportsRefillASharedWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		for _, cell := range slices.Repeat([]string{"a", "b", "c", "d"}, 500) {
			g.setFault(cell, cellFault{delay: time.Millisecond})
			g.add(cell, 1, 0)
		}
		st := g.start(Config{Slots: 16, Prefetch: 16}).advance(50 * time.Millisecond)
		if st.Succeeded < 700 || st.LeaseCalls > 3 {
			t.Errorf("want at least 700 jobs from at most 3 Leases: %+v", st)
		}
	})
}

func TestFullSharedWorkerWaitsForASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		g.setFault("a", cellFault{delay: 50 * time.Millisecond})
		g.add("a", 1, time.Millisecond)
		r := g.start(Config{Slots: 1})
		if st := r.advance(50 * time.Millisecond); st.LeaseCalls != 2 {
			t.Errorf("want one Lease for the slot and one to prefetch: %+v", st)
		}

		g.add("b", 1, time.Minute)
		if st := r.advance(time.Millisecond); st.Running != 1 {
			t.Errorf("the freed slot was not filled at once: %+v", st)
		}

		before := r.advance(time.Second).LeaseCalls
		if n := r.advance(3*fullLeaseEvery).LeaseCalls - before; n != 3 {
			t.Errorf("the full worker announced itself %d times, want 3", n)
		}
	})
}

func TestSharedPrefetchFollowsTheLastJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		r := g.start(Config{Slots: 1})
		expect := func(wait time.Duration, want int32) {
			t.Helper()
			r.advance(wait)
			if got := g.calls().lastLease().GetPrefetch(); got != want {
				t.Errorf("the prefetch is %d, want %d", got, want)
			}
		}

		g.add("a", 1, time.Millisecond)
		expect(prefetchFor, PrefetchDefault)
		expect(time.Millisecond, 0)

		g.add("a", 1, time.Millisecond)
		expect(time.Millisecond, PrefetchDefault)
		g.add("a", 1, shortJobMax)
		expect(shortJobMax, 0)
	})
}

func TestExcessJobsAreQueuedAndThenReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		g.excess = 2
		g.add("a", 1, queuedMax/2)
		g.add("b", 5, time.Minute)
		r := g.start(Config{Slots: 1})
		if st := r.advance(queuedMax - 1); st.Succeeded != 1 || st.Running != 1 || st.Queued != 1 {
			t.Errorf("before the limit: %+v", st)
		}
		if st := r.advance(1); st.Released != 1 || st.Leased != 3 {
			t.Errorf("want one job released and none in its place: %+v", st)
		}
	})
}

func TestFaultyCellDelaysNoOther(t *testing.T) {
	for name, fault := range map[string]cellFault{
		"hung":        hungCell,
		"slow":        {delay: 5 * time.Second},
		"dead":        {err: errLost()},
		"rejecting":   rejectingCell(connect.CodeInvalidArgument),
		"proxy's 404": {err: connect.NewError(connect.CodeNotFound, io.EOF)},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newFakeGateway(t)
			g.setFault("bad", fault)
			g.add("bad", 2, time.Second)
			g.add("good", 4, time.Second)
			r := g.start(Config{Slots: 2})
			if st := r.advance(time.Second + stallAfter - 1); st.Leased != 2 {
				t.Errorf("%s: the outcomes stalled early: %+v", name, st)
			}
			if st := r.advance(2*time.Second + 1); st.Succeeded != 4 || st.Pending != 2 {
				t.Errorf("%s: the other cell was delayed: %+v", name, st)
			}

			r.advance(15 * time.Second)
			if problem := r.worker.session.contactProblem(); problem != "" {
				t.Errorf("%s: %s", name, problem)
			}
			g.setFault("bad", cellFault{})
			if st := r.advance(time.Minute); st.Succeeded != 6 {
				t.Errorf("%s: after the recovery: %+v", name, st)
			}
			mustStop(t, r)
		})
	}
}

func TestRetriedReportRequestsNoJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		g.setFault("a", cellFault{err: errLost()})
		g.add("a", 1, 0)
		g.start(Config{Slots: 1}).advance(time.Second)
		reports := g.calls().reports
		first, retry := reports[0], reports[1]
		if first.GetMaxJobs() != 1 || retry.GetMaxJobs() != 0 || retry.GetSequence() != 1 {
			t.Errorf("%v was retried as %v", first, retry)
		}
	})
}

func TestDeletedCellsOutcomesAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		g.setFault("gone", rejectingCell(connect.CodeNotFound))
		g.add("gone", 1, 5*time.Second)
		g.add("a", 1, 0)
		r := g.start(Config{Slots: 1})
		st := r.advance(5 * time.Second)
		if st.Refused != 1 || st.Succeeded != 1 || st.Pending != 0 {
			t.Errorf("stats %+v", st)
		}
		mustStop(t, r)
	})
}

func TestStalledOutcomesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		const slots, jobs = 300, 1500
		g.setFault("a", hungCell)
		g.add("a", jobs, time.Second)
		r := g.start(Config{Slots: slots})
		st := r.advance(fullLeaseEvery)
		if n := stalledIn(g.calls().lastLease()); n != stalledMax || st.Leased != stalledMax+slots {
			t.Errorf("%d are stalled: %+v", n, st)
		}

		g.setFault("a", cellFault{})
		if st := r.advance(time.Minute); st.Succeeded != jobs {
			t.Errorf("after the recovery: %+v", st)
		}
	})
}

func TestLeasesExpireOnlyInTheHungCells(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		for cell := range strings.FieldsSeq("a b c d e f g") {
			g.setFault(cell, hungCell)
			g.add(cell, 1, time.Minute)
		}
		g.add("good", 1, time.Minute)
		r := g.start(Config{Slots: 8, LeaseDuration: LeaseDurationMin, StopAtLeaseEnd: true})
		if st := r.advance(LeaseDurationMin + time.Second); st.Lost != 7 || st.Running != 1 {
			t.Errorf("after one lease duration: %+v", st)
		}
		if st := r.advance(time.Minute); st.Lost != 7 || st.Succeeded != 1 {
			t.Errorf("in the end: %+v", st)
		}
	})
}

func TestHungCellDelaysNoOtherCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		g.setFault("bad", hungCell)
		g.add("bad", 1, 0)
		save := func(ctx context.Context, task *Task) (client.Payload, error) {
			return client.Payload{}, task.Checkpoint(ctx, 1)
		}
		r := g.startWith(Config{Slots: 2}, save)
		r.advance(time.Millisecond)

		g.add("good", 1, 0)
		if st := r.advance(0); st.Succeeded != 1 || st.Running != 1 || st.ExtendCalls != 1 {
			t.Errorf("stats %+v", st)
		}
	})
}

func TestFailureHookOfAStalledOutcomeTakesNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		g.setFault("slow", cellFault{delay: 5 * time.Second})
		g.add("slow", 1, 0)
		g.add("good", 1, 0)
		failures, began := make(chan Failure, 2), time.Now()
		cfg := Config{Slots: 1, OnFailure: func(_ context.Context, f Failure) { failures <- f }}
		g.startWith(cfg, func(context.Context, *Task) (client.Payload, error) {
			return client.Payload{}, Fatal(io.EOF)
		})

		for _, want := range []time.Duration{stallAfter, 5 * time.Second} {
			if f := <-failures; !f.Final || time.Since(began) != want {
				t.Errorf("the hook got %+v after %v, want %v", f, time.Since(began), want)
			}
		}
	})
}

func TestSharedWorkerRefillsNoJobsThatItCannotRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		g.add("a", 100, 0)
		cfg := Config{Slots: 1, Prefetch: -1}
		r := g.startWith(cfg, func(context.Context, *Task) (client.Payload, error) {
			return client.Payload{}, Unable(io.EOF)
		})
		if st := r.advance(2 * unableDelayMin); st.Leased != 2 || st.Released != 2 {
			t.Errorf("want the first job and one probe: %+v", st)
		}
	})
}

func TestSharedDrainIsAnnounced(t *testing.T) {
	for _, jobs := range []int{0, 1, 5} {
		synctest.Test(t, func(t *testing.T) {
			g := newFakeGateway(t)
			g.add("a", jobs, 5*time.Second)
			r := g.start(Config{Slots: 2})
			before := r.advance(time.Second / 2)
			mustStop(t, r)

			calls := g.calls()
			last := calls.lastLease()
			repeats := min(1, jobs) // the jobs run for another 4.5 s
			if len(calls.leases) != int(before.LeaseCalls)+1+repeats || !last.GetLeaving() ||
				last.GetWait().AsDuration() != 0 || len(last.GetHeld()) != before.Running {
				t.Errorf("%d jobs: the Leases were %v", jobs, calls.leases)
			}
			if a := calls.assigns[len(calls.assigns)-1]; !a.GetLeaving() || !a.GetShared() {
				t.Errorf("%d jobs: the last Assign was %v", jobs, a)
			}
			if st := r.worker.Stats(); st.Leased != before.Leased || st.Succeeded != st.Leased {
				t.Errorf("%d jobs: %+v", jobs, st)
			}
		})
	}
}

func TestDrainGivesUpOnlyOnTheHungCell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		g.setFault("bad", hungCell)
		g.add("bad", 1, 0)
		g.add("good", 1, 5*time.Second)
		r := g.start(Config{Slots: 1})
		r.advance(time.Second)
		err := r.stop()
		if st := r.advance(0); !errors.Is(err, ErrUnreported) || st.Unreported != 1 ||
			st.Succeeded != 1 {
			t.Errorf("Run = %v with %+v", err, st)
		}
	})
}
