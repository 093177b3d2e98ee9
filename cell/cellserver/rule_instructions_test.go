package cellserver_test

import (
	"iter"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The generated tests in this file check that no job runs against the user's last instruction.

// eachSeed yields a generator for each seed of a test, and names the seed that fails. Only a full
// run uses all seeds.
func eachSeed(t *testing.T, seeds uint64) iter.Seq[*rand.Rand] {
	return func(yield func(*rand.Rand) bool) {
		var seed uint64
		defer func() { t.Log("stopped at seed", seed) }()
		for ; seed < testenv.Size(max(2, seeds/24), seeds); seed++ {
			if !yield(rand.New(rand.NewPCG(seed, 0))) {
				return
			}
		}
	}
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// poll returns the jobs of the operation "op" that can start now.
func (w *testCell) poll(session string) []*pb.JobLease {
	w.t.Helper()
	return w.lease(w.worker, &pb.LeaseRequest{
		Session: session, Operations: []string{"op"}, Slots: 10,
		Wait: durationpb.New(time.Millisecond),
	})
}

func (w *testCell) extend(session string, l *pb.JobLease) *pb.ReportResponse {
	w.t.Helper()
	return w.report(w.worker, &pb.ReportRequest{
		Session: session, Extensions: []*pb.Extension{{JobId: l.GetJobId(), Token: l.GetToken()}},
	})
}

// submitBlockedGraph fills the batch "b" with jobs that cannot start for a day, because of a delay,
// a sequence or a dependency. Some were retried, and so wait behind newer jobs.
func (w *testCell) submitBlockedGraph(r *rand.Rand, jobs int) {
	w.createBatch(&pb.CreateBatchRequest{BatchId: "b"})
	var ids, retried []string
	for range 6 {
		job := &pb.JobSpec{Operation: "op", BatchId: "b", Sequence: oneOf(r, "x", "y")}
		id := w.submit(w.acme, job)
		w.mustCancelJob(id)
		retried = append(retried, id)
	}
	for i := range jobs {
		job := &pb.JobSpec{Operation: "op", BatchId: "b", Sequence: oneOf(r, "x", "y", "")}
		if i < 2 {
			job.Sequence = []string{"x", "y"}[i]
		}
		if i == 0 {
			job.Delay = durationpb.New(24 * time.Hour)
		} else if i == 1 || job.GetSequence() == "" || r.IntN(4) == 0 {
			job.After = &pb.After{JobIds: []string{oneOf(r, ids...)}, RunOnFailure: true}
		}
		ids = append(ids, w.submit(w.acme, job))
	}
	for _, id := range retried[r.IntN(len(retried)):] {
		w.mustRetryJob(&pb.RetryJobRequest{JobId: id})
	}
}

func TestRuleBulkCancelStartsNoJob(t *testing.T) {
	for r := range eachSeed(t, 96) {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, func(c *cellserver.Config) {
				c.Bulk.Rate = oneOf[int64](r, 100, 300, 1000)
			})
			how := oneOf(r, "stored", "stored", "batch", "paged")
			jobs := 30
			if how == "paged" {
				jobs = 499 + r.IntN(4) // about one log entry
			}
			w.submitBlockedGraph(r, jobs)
			started := make(chan []*pb.JobLease)
			go func() {
				started <- w.lease(w.worker, &pb.LeaseRequest{
					Session: "s", Operations: []string{"op"}, Slots: 10,
					Wait: durationpb.New(10 * time.Second),
				})
			}()
			synctest.Wait()
			switch how {
			case "stored":
				w.beginBulk(&pb.BulkSpec{Action: bulkCancel})
			case "batch":
				w.cancelBatch("b")
			default:
				w.cancelAll(w.acme, nil, func() {})
			}
			if leases := <-started; len(leases) > 0 {
				t.Fatalf("a %s cancellation started %s", how, leases[0].GetJobId())
			}
			if n := w.count(w.acme, inStates(engine.Delayed, engine.Ready)); n > 0 {
				t.Errorf("a %s cancellation left %d jobs", how, n)
			}
			w.checkInvariants()
		})
	}
}

func TestRuleBulkCancelStartsNoFollowUpOfLateChildren(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.createBatch(&pb.CreateBatchRequest{BatchId: "b"})
		w.submit(w.acme, &pb.JobSpec{Operation: "parent", BatchId: "b"})
		w.closeBatch(&pb.CloseBatchRequest{BatchId: "b", OnFailure: &pb.JobSpec{Operation: "op"}})
		parent := w.leaseOne(w.worker, "p", "parent")
		w.submit(w.acme, &pb.JobSpec{
			Operation: "child", BatchId: "b",
			BatchParent: parent.GetJobId() + ":" + parent.GetToken(),
		})
		id := w.beginBulk(&pb.BulkSpec{Action: bulkCancel, Rate: 10})
		w.wantGranted("s", 0)
		w.wantBulkDone(id, 3)
	})
}

func TestRuleBulkCancelKeepsWebhooksUnlessNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) {
			newFakeReceivers(t).configure(c)
		})
		w.submit(w.acme, &pb.JobSpec{Operation: "op", Callback: callbackTo("down")})
		w.runOne("op", true)
		w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		w.wantBulkDone(w.beginBulk(&pb.BulkSpec{Action: bulkCancel}), 1)
		if n := w.cancelAll(w.acme, nil, func() {}); n != 0 {
			t.Errorf("CancelJobs cancelled %d webhooks", n)
		}
		webhooks := &pb.JobFilter{Operation: string(engine.CallbackOperation)}
		w.wantBulkDone(w.beginBulk(&pb.BulkSpec{Action: bulkCancel, Filter: webhooks}), 1)
	})
}

// Whatever state the earlier versions are in, only the latest version of a job may start.
func TestRuleOnlyTheLatestVersionStarts(t *testing.T) {
	for r := range eachSeed(t, 160) {
		synctest.Test(t, func(t *testing.T) {
			p := openPair(t, nil)
			w := p.owner(interactive)
			job := &pb.JobSpec{Operation: "op", UniqueKey: "doc", UniquePolicy: replace}
			versions := []string{w.submit(w.acme, job)}
			var running []*pb.JobLease
			for step := range 60 {
				switch n := r.IntN(12); {
				case step == 30:
					p.stage(interactive)
					p.track(interactive)
					p.copy(interactive, 0)
					p.switchOver(interactive)
					w = p.owner(interactive)
				case n < 3:
					versions = append(versions, w.submit(w.acme, job))
				case n < 7 && len(running) > 0:
					l := running[0]
					running = running[1:]
					w.finish("s", oneOf(r, succeeded(l, "1"), failed(l, &pb.Failure{}),
						failed(l, &pb.Failure{Fatal: true}), released(l, &pb.Release{}),
						released(l, &pb.Release{Delay: durationpb.New(time.Second)})))
				case n == 7:
					_, _ = w.Jobs().RetryJob(w.acme, &pb.RetryJobRequest{
						JobId: oneOf(r, versions...),
					})
				case n == 8:
					resp, err := w.Jobs().RetryJobs(w.acme, &pb.RetryJobsRequest{})
					if err != nil || resp.GetRefused() > 0 {
						t.Fatalf("retrying all failed jobs: %v, %v", resp, err)
					}
				case n == 9 && step > 30:
					w = w.restarted()
				default:
					time.Sleep(oneOf(r, time.Second, time.Second, 40*time.Second))
				}
				for _, l := range w.poll("s") {
					running = append(running, l)
					if latest := versions[len(versions)-1]; l.GetJobId() != latest {
						t.Fatalf("%s started after %s was submitted", l.GetJobId(), latest)
					}
				}
				synctest.Wait()
				w.checkInvariants()
			}
		})
	}
}

func TestRuleDefaultDelayMaxCutsOnlyBursts(t *testing.T) {
	for r := range eachSeed(t, 160) {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			var last, burst, due time.Time
			for range 25 {
				now := time.Now()
				delay := time.Duration(oneOf(r, 1, 2, 2, 2, 2, 2, 2, 2, 30)) * time.Second
				id := w.submit(w.acme, &pb.JobSpec{
					Operation: "op", UniqueKey: "doc", UniquePolicy: replace,
					Delay: durationpb.New(delay),
				})
				if now.Sub(last) >= delay {
					burst = now
				}
				got, full := w.job(w.acme, id).GetNotBefore().AsTime(), now.Add(delay)
				if got.Before(full) && (got.Before(due) || got.Sub(burst) < 10*delay) {
					t.Fatalf("a delay of %v was cut to %v, %v into a burst",
						delay, got.Sub(now), now.Sub(burst))
				}
				if got.After(due) && got.After(now) && got.Sub(burst) > 10*delay {
					t.Fatalf("a burst postponed a delay of %v to %v", delay, got.Sub(burst))
				}
				last, due = now, got
				if r.IntN(20) == 0 {
					w = w.restarted()
				}
				time.Sleep(time.Duration(oneOf(r, 900, 900, 1900, 1900, 1900, 20_000)) * time.Millisecond)
			}
		})
	}
}

func TestRuleSequenceWaitsForATimedOutHandler(t *testing.T) {
	const waitMax = 5 * time.Minute
	for r := range eachSeed(t, 128) {
		synctest.Test(t, func(t *testing.T) {
			p, migrates := openPair(t, nil), r.IntN(2) == 0
			w := p.owner(interactive)
			w.submit(w.acme, &pb.JobSpec{
				Operation: "op", Sequence: "x", ExecutionTimeout: durationpb.New(time.Second),
				Retry: &pb.RetryPolicy{AttemptsMax: oneOf[int32](r, 1, 2)},
			})
			w.submit(w.acme, &pb.JobSpec{Operation: "op", Sequence: "x"})
			head, began := w.leaseOne(w.worker, "stuck", "op"), time.Now()
			runs, reportAt := oneOf(r, time.Minute, 3*time.Minute, time.Hour), oneOf(r, -1, 2, 6)
			for step := 0; time.Since(began) < runs; step++ {
				time.Sleep(3 * time.Second)
				w.extend("stuck", head)
				if step == reportAt {
					w.finish("stuck", failed(head, &pb.Failure{
						TimedOut: true, Error: "execution timeout of 1s: the handler did not stop",
					}))
				}
				switch {
				case migrates && step == 7:
					p.stage(interactive)
					p.track(interactive)
					p.copy(interactive, 0)
				case migrates && step == 30:
					p.switchOver(interactive)
					w = p.owner(interactive)
				case step > 6 && r.IntN(20) == 0:
					w.failover()
				}
				started, waited := len(w.poll("idle")) > 0, time.Since(began)
				if started && waited < waitMax || waited > waitMax+time.Minute {
					t.Fatalf("%v after the head began, another attempt started: %v",
						waited, started)
				}
				if started {
					return
				}
			}
			w.finish("stuck", released(head, &pb.Release{}))
			w.wantGranted("idle", 1)
			w.checkInvariants()
		})
	}
}
