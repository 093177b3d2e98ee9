package cellserver_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The generated tests in this file check that a job is not punished while it makes progress, or for
// the faults of the cell.

// openWithWallClock returns a cell whose wall clock is wrong by offset nanoseconds.
func openWithWallClock(t *testing.T) (_ *testCell, offset *atomic.Int64) {
	t.Helper()
	offset = &atomic.Int64{}
	return startCell(t, func(c *cellserver.Config) {
		c.Wall = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
	}), offset
}

// leaseNow ends a job's backoff and leases it.
func (w *testCell) leaseNow(id string) *pb.JobLease {
	w.t.Helper()
	if _, err := w.Jobs().RunJobNow(w.acme, &pb.RunJobNowRequest{JobId: id}); err != nil {
		w.t.Fatal(err)
	}
	return w.leaseOne(w.worker, "s", "op")
}

func TestRuleOnlyFailuresWithoutProgressAddUp(t *testing.T) {
	const attemptsMax = 3
	for r := range eachSeed(t, 128) {
		synctest.Test(t, func(t *testing.T) {
			ring := ringOf(t, 1)
			w := startCell(t, func(c *cellserver.Config) {
				c.MasterKeys = ring
			})
			if r.IntN(2) == 0 {
				w.mustGiveKey(ring, "")
			}
			id := w.submit(w.acme, &pb.JobSpec{
				Operation: "op", Retry: &pb.RetryPolicy{AttemptsMax: attemptsMax},
			})
			for cursor, failures := 0, 0; failures < attemptsMax; {
				l := w.leaseNow(id)
				advances := r.IntN(2) == 0
				if advances {
					cursor++
					failures = 0

					// Without rising progress, checkpoints clear only a few failures.
					w.report(w.worker, &pb.ReportRequest{Session: "s", Extensions: []*pb.Extension{{
						JobId: l.GetJobId(), Token: l.GetToken(),
						Progress: &pb.Progress{Fraction: float64(cursor) / 1000},
					}}})
				}
				// Not progress, since every attempt stores it.
				w.checkpoint(l, jsonState("starting"))
				state := jsonState(fmt.Sprint(cursor))
				if advances && r.IntN(3) == 0 { // the worker crashes
					w.checkpoint(l, state)
					time.Sleep(l.GetLeaseDuration().AsDuration() + time.Second)
					continue
				}
				outcome := released(l, &pb.Release{})
				if r.IntN(5) > 0 {
					outcome = failed(l, &pb.Failure{})
					failures++
				}
				if r.IntN(2) == 0 {
					outcome.Checkpoint = state
				} else {
					w.checkpoint(l, state)
				}
				w.finish("s", outcome)
				w.checkInvariants()
			}
			w.wantState(w.acme, id, engine.Failed)
		})
	}
}

func TestRuleLeasesIgnoreTheWallClock(t *testing.T) {
	for r := range eachSeed(t, 96) {
		synctest.Test(t, func(t *testing.T) {
			w, offset := openWithWallClock(t)
			id := w.submit(w.acme, &pb.JobSpec{
				Operation: "op", ExecutionTimeout: durationpb.New(time.Minute),
			})
			l := w.lease(w.worker, &pb.LeaseRequest{
				Session: "s", Operations: []string{"op"}, Slots: 1, Sequence: r.Int64N(2),
			})[0]
			alive, lasts := r.IntN(2) == 0, l.GetLeaseDuration().AsDuration()
			if alive {
				lasts = time.Minute + w.Config().Leader.TimeoutGrace
			}
			began := time.Now()
			for w.job(w.acme, id).GetState() == pb.JobState_JOB_STATE_LEASED {
				if r.IntN(8) == 0 {
					offset.Add(int64(oneOf(r, -time.Hour, 2*time.Hour,
						3*time.Second, -time.Minute)))
				}
				if alive {
					w.extend("s", l)
				}
				time.Sleep(time.Second)
			}
			if got := time.Since(began); (got - lasts).Abs() > time.Second {
				t.Errorf("the attempt ended after %v, want %v", got, lasts)
			}
		})
	}
}

func TestRuleHistoryKeepsFailuresFirst(t *testing.T) {
	for r := range eachSeed(t, 64) {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			id := w.submit(w.acme, &pb.JobSpec{Operation: "op"})
			var logs []string
			for n := range 40 {
				l := w.leaseNow(id)
				kept := w.attempts(id)
				// The first attempt and the running one take two of the places.
				for _, log := range logs[max(0, len(logs)-engine.AttemptsKept+2):] {
					if !slices.ContainsFunc(kept, func(a *pb.Attempt) bool {
						return a.GetLog() == log
					}) {
						t.Fatalf("attempt %d has displaced %s", n+1, log)
					}
				}
				if r.IntN(4) > 0 {
					w.finish("s", released(l, &pb.Release{Delay: durationpb.New(time.Minute)}))
					continue
				}
				logs = append(logs, fmt.Sprint("failure ", n+1))
				w.endWithLog(failed(l, &pb.Failure{Error: "no"}), logs[len(logs)-1])
			}
		})
	}
}
