package cellserver_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

const tokensQuota = "tokens=1000,per=day"

func tokensMap(n float64) map[string]float64 { return map[string]float64{"tokens": n} }

// tokenJob returns a job that declares an estimate, unless that is 0.
func tokenJob(estimate float64) *pb.JobSpec {
	return &pb.JobSpec{Operation: "op", Class: batch, Resources: tokensMap(estimate)}
}

func withTokens(o *pb.Outcome, n float64) *pb.Outcome {
	o.Resources = tokensMap(n)
	return o
}

// inTokenCell returns a test that runs in a cell where acme has the quotas.
func inTokenCell(quotas tenancy.Quotas, test func(w *testCell)) func(*testing.T) {
	return func(t *testing.T) {
		w := startCell(t, nil)
		w.storePolicy(tenancy.TenantPolicy{Tenant: "acme", Quotas: quotas})
		test(w)
		w.checkInvariants()
	}
}

// wantQuotaUse checks the usage of each of acme's quotas.
func (w *testCell) wantQuotaUse(when string, want ...int64) {
	w.t.Helper()
	synctest.Wait()
	for i, l := range w.usageOfAcme().GetLimits() {
		if l.GetUsed() != want[i] {
			w.t.Errorf("%s: %s counts %d, want %d", when, l.GetQuota(), l.GetUsed(), want[i])
		}
	}
}

func (w *testCell) extendWithTokens(l *pb.JobLease, n float64) {
	w.t.Helper()
	w.report(w.worker, &pb.ReportRequest{Session: "s", Extensions: []*pb.Extension{
		{JobId: l.GetJobId(), Token: l.GetToken(), Resources: tokensMap(n)},
	}})
}

// runWithTokens submits a job without an estimate, and lets it succeed.
func (w *testCell) runWithTokens(n float64) {
	w.t.Helper()
	w.submit(w.acme, tokenJob(0))
	w.reportOne(withTokens(succeeded(w.leaseOne(w.worker, "s", "op"), "1"), n))
}

func (w *testCell) wantQuotaRejection(job *pb.JobSpec, text string) {
	w.t.Helper()
	_, err := w.offer(w.acme, job)
	if err == nil || rejection.From(err).GetReason() != "QUOTA" ||
		!strings.Contains(err.Error(), text) {
		w.t.Errorf("got %v, want a rejection by the quota with %q", err, text)
	}
}

// Each case starts with a running job whose estimate is 300.
func TestReportedUseSettlesTheEstimate(t *testing.T) {
	retry := func(w *testCell, n float64) {
		<-time.After(time.Hour)
		w.reportOne(withTokens(succeeded(w.leaseOne(w.worker, "s", "op"), "1"), n))
	}
	for name, c := range map[string]struct {
		run  func(w *testCell, l *pb.JobLease)
		want int64
	}{
		"less": {func(w *testCell, l *pb.JobLease) {
			w.reportOne(withTokens(succeeded(l, "1"), 119.5))
		}, 120},
		"more, reported twice": {func(w *testCell, l *pb.JobLease) {
			w.reportOne(withTokens(succeeded(l, "1"), 1500))
			w.reportOne(withTokens(succeeded(l, "1"), 1500))
		}, 1500},
		"no report": {func(w *testCell, l *pb.JobLease) { w.reportOne(succeeded(l, "1")) }, 0},
		"a failed attempt": {func(w *testCell, l *pb.JobLease) {
			w.reportOne(withTokens(failed(l, &pb.Failure{Error: "e"}), 100))
			w.wantQuotaUse("between the attempts", 300)
			retry(w, 50)
		}, 150},
		"a snooze": {func(w *testCell, l *pb.JobLease) {
			snooze := &pb.Release{Delay: durationpb.New(time.Minute)}
			w.reportOne(withTokens(released(l, snooze), 400))
			w.wantQuotaUse("between the attempts", 400)
			retry(w, 700) // an accepted job finishes
		}, 1100},
		"a retry by request": {func(w *testCell, l *pb.JobLease) {
			fatal := withTokens(failed(l, &pb.Failure{Error: "e", Fatal: true}), 100)
			w.reportOne(fatal)
			w.mustRetryJob(&pb.RetryJobRequest{JobId: l.GetJobId()})
			w.reportOne(fatal)
			retry(w, 50)
		}, 150},
		"a running attempt": {func(w *testCell, l *pb.JobLease) {
			w.extendWithTokens(l, 400)
			w.extendWithTokens(l, 799)
			w.wantQuotaUse("before it has doubled", 400)
			w.extendWithTokens(l, 800)
		}, 800},
		"a cancellation": {func(w *testCell, l *pb.JobLease) {
			w.extendWithTokens(l, 40)
			w.extendWithTokens(l, 50)
			w.mustCancelJob(l.GetJobId())
			w.wantQuotaUse("at the cancellation", 50)
			w.extendWithTokens(l, 60)
			w.wantQuotaUse("before the handler has stopped", 60)
			w.failover()
			w.reportOne(withTokens(failed(l, &pb.Failure{Error: "cancelled"}), 70))
		}, 70},
		"a timeout": {func(w *testCell, l *pb.JobLease) {
			for n := range 20 { // the handler continues after its timeout
				w.extendWithTokens(l, float64(n+1))
				<-time.After(5 * time.Second)
			}
			retry(w, 5)
		}, 25},
		"a lost lease": {func(w *testCell, l *pb.JobLease) {
			w.extendWithTokens(l, 40)
			w.extendWithTokens(l, 50)
			retry(w, 5)
		}, 55},
		"a resumed lease": {func(w *testCell, l *pb.JobLease) {
			w.extendWithTokens(l, 40)
			<-time.After(time.Hour)
			w.reportOne(withTokens(succeeded(l, "1"), 90))
		}, 90},
		"a failover": {func(w *testCell, l *pb.JobLease) {
			w.extendWithTokens(l, 40)
			w.failover()
			w.reportOne(withTokens(succeeded(l, "1"), 90))
		}, 90},
		"another tenant's worker": {func(w *testCell, l *pb.JobLease) {
			w.report(as(w.t.Context(), tenantWorker("globex")), &pb.ReportRequest{
				Session: "s", Outcomes: []*pb.Outcome{withTokens(succeeded(l, "1"), 900)},
			})
		}, 300},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, inTokenCell(tokensQuota, func(w *testCell) {
				job := tokenJob(300)
				if name == "a timeout" {
					job.ExecutionTimeout = durationpb.New(10 * time.Second)
				}
				w.submit(w.acme, job)
				c.run(w, w.leaseOne(w.worker, "s", "op"))
				w.wantQuotaUse("at the end", c.want)
				w.restarted().wantQuotaUse("after a restart", c.want)
				w.rewritten(func(engine.Fact) {}).wantQuotaUse("after a replay", c.want)
			}))
		})
	}
}

// The backlog is large enough for the state to shelve and freeze its jobs.
func TestUnstartedJobsReturnTheirEstimates(t *testing.T) {
	synctest.Test(t, inTokenCell(tokensQuota, func(w *testCell) {
		w.runWithTokens(3)
		var ready []string
		for range 100 {
			ready = append(ready, w.submit(w.acme, tokenJob(0)))
			expiring := tokenJob(0)
			expiring.Delay = durationpb.New(time.Minute)
			expiring.Deadline = timestamppb.New(time.Now().Add(time.Hour))
			w.submit(w.acme, expiring)
		}
		w.wantQuotaUse("with a backlog", 603)

		w = w.restarted()
		for _, id := range ready {
			w.mustCancelJob(id)
		}
		w.wantQuotaUse("after the cancellations", 303)
		time.Sleep(2 * time.Hour)
		w.wantQuotaUse("after the deadline", 3)
		w.checkInvariants()
	}))
}

func TestEstimatesLimitAFlood(t *testing.T) {
	synctest.Test(t, inTokenCell(tokensQuota, func(w *testCell) {
		w.submit(w.acme, tokenJob(0))
		w.reportOne(withTokens(released(w.leaseOne(w.worker, "s", "op"), &pb.Release{}), 60))
		w.reportOne(withTokens(succeeded(w.leaseOne(w.worker, "s", "op"), "1"), 40))

		w.wantFlood("at the mean of whole jobs", batch, 9)
		w.wantQuotaRejection(tokenJob(0), "estimates of unfinished jobs")
		if u := w.usageOfAcme(); u.GetLimitedBy() != "quota" || u.GetNextAcceptTime() != nil {
			w.t.Errorf("nobody knows when the jobs finish, but the usage is %v", u)
		}
		w.wantQuotaRejection(tokenJob(901), "resets at")
		w.wantQuotaRejection(tokenJob(1001), "alone exceeds")
		w.submit(w.globex, tokenJob(5000))
	}))
}

func TestABudgetGivesTheFirstEstimate(t *testing.T) {
	synctest.Test(t, inTokenCell("tokens=2500,per=day", func(w *testCell) {
		w.shareTokens("4000 tokens/m")
		w.wantFlood("at the operation's 1,000", batch, 3)
		w.reportOne(withTokens(succeeded(w.leaseOne(w.worker, "s", "op"), "1"), 100))
		w.wantFlood("at the mean", batch, 4)
	}))
}

func TestARunawayJobDoesNotStopItsOperation(t *testing.T) {
	synctest.Test(t, inTokenCell(tokensQuota, func(w *testCell) {
		w.runWithTokens(50_000)
		w.wantQuotaRejection(tokenJob(0), "resets at")
		time.Sleep(24 * time.Hour)
		w.runWithTokens(10)
		w.wantQuotaUse("on the next day", 10)
	}))
}

func TestUseCountsInThePeriodOfItsReport(t *testing.T) {
	const quotas = "tokens=1000,per=hour " + tokensQuota + " tokens=1000,per=day,operation=other"
	synctest.Test(t, inTokenCell(quotas, func(w *testCell) {
		w.submit(w.acme, tokenJob(300))
		time.Sleep(90 * time.Minute)
		w.wantQuotaUse("in the next hour", 0, 300, 0)
		w.reportOne(withTokens(succeeded(w.leaseOne(w.worker, "s", "op"), "1"), 100))
		w.wantQuotaUse("after the job", 100, 100, 0)
	}))
}

func TestAResetForgetsUseAndEstimates(t *testing.T) {
	synctest.Test(t, inTokenCell(tokensQuota, func(w *testCell) {
		w.runWithTokens(400)
		earlier := w.submit(w.acme, tokenJob(0))
		time.Sleep(time.Second)

		p := tenancy.TenantPolicy{Tenant: "acme", Quotas: tokensQuota, Epoch: 3}
		p.Weight = cell.WeightDefault
		p.QuotaResets = p.QuotaResets.With(1, p.Quotas, tenancy.QuotaFilter{})
		if err := w.Configure(w.t.Context(), nil, []tenancy.TenantPolicy{p}); err != nil {
			w.t.Fatal(err)
		}

		w.submit(w.acme, tokenJob(500))
		w.mustCancelJob(earlier)
		w.wantQuotaUse("with only the later job", 500)
	}))
}

func TestTokensWarnOverflowAndObserve(t *testing.T) {
	const quotas = "tokens=100,per=day,mode=observe tokens=1000,per=day,overflow=sideline"
	synctest.Test(t, inTokenCell(quotas, func(w *testCell) {
		w.runWithTokens(450)
		warned, err := w.offer(w.acme, tokenJob(0))
		if warned.GetSidelined() || !strings.HasPrefix(warned.GetQuotaWarning(), "100 left") {
			w.t.Errorf("at 90%%: %v, %v", warned, err)
		}
		w.wantHits("quota", "observe", 1)

		if over, err := w.offer(w.acme, tokenJob(101)); !over.GetSidelined() {
			w.t.Errorf("beyond the quota: %v, %v", over, err)
		}
	}))
}

func TestFollowUpJobsShareTheLastTokens(t *testing.T) {
	synctest.Test(t, inTokenCell(tokensQuota, func(w *testCell) {
		w.runWithTokens(900)
		w.createBatch(briefBatch())
		w.closeBatch(&pb.CloseBatchRequest{
			BatchId: "b", OnSuccess: tokenJob(0), OnFailure: tokenJob(0),
		})
		time.Sleep(time.Second)
		w.wantQuotaUse("with the one that runs", 1800)
	}))
}

func TestAWaitingParentKeepsItsEstimate(t *testing.T) {
	synctest.Test(t, inTokenCell(tokensQuota, func(w *testCell) {
		parent := w.startParent(tokenJob(300))
		w.submitChildren(parent, "pages", 2)
		wait := &pb.Wait{Name: "pages", BatchIds: []string{childrenOf(parent, "pages")}}
		w.reportOne(withTokens(waiting(parent, wait), 100))

		w = w.restarted()
		w.wantQuotaUse("during the wait", 300)
		for range 2 {
			w.reportOne(withTokens(succeeded(w.leaseOne(w.worker, "s", "child"), "1"), 450))
		}

		time.Sleep(time.Second)
		w.reportOne(withTokens(succeeded(w.resume("pages FINISHED 2/0/0"), "1"), 50))
		w.wantQuotaUse("at the end", 1050)
	}))
}

func TestAnOwnWorkerCannotLowerTheEstimate(t *testing.T) {
	synctest.Test(t, inTokenCell(tokensQuota, func(w *testCell) {
		own := as(w.t.Context(), tenantWorker("acme"))
		for _, n := range []float64{1, 400} {
			w.submit(w.acme, tokenJob(300))
			done := withTokens(succeeded(w.leaseOne(own, "own", "op"), "1"), n)
			w.report(own, &pb.ReportRequest{Session: "own", Outcomes: []*pb.Outcome{done}})
		}
		w.wantQuotaUse("after both jobs", 700)
	}))
}

// The control plane gives no tenant a quota of tokens below the level.
func TestAUseNeedsItsLevel(t *testing.T) {
	for level, quotas := range map[int]tenancy.Quotas{
		cell.LevelMin: "cost=1000,per=day", cell.Level16: tokensQuota,
	} {
		synctest.Test(t, inTokenCell(quotas, func(w *testCell) {
			w.runWithTokens(5)
			w.runWithTokens(5)

			var kindUse, estimate bool
			w.rewritten(func(f engine.Fact) {
				_, isUse := f.(*engine.UseFact)
				submit, isSubmit := f.(*engine.SubmitFact)
				kindUse = kindUse || isUse
				estimate = estimate || (isSubmit && submit.Estimate != nil)
			})
			if want := level == cell.Level16; kindUse != want || estimate != want ||
				quotas.CheckLevel(level) != nil {
				w.t.Errorf("at level %d, the log has a use: %v, an estimate: %v",
					level, kindUse, estimate)
			}
		}))
	}
}

// inTokenPair returns a test that runs in two cells, of which the first has acme and the quotas.
// Both lanes are ready to move.
func inTokenPair(quotas tenancy.Quotas, test func(p *pair)) func(*testing.T) {
	return func(t *testing.T) {
		p := openPair(t, nil)
		policy := tenancy.TenantPolicy{Tenant: "acme", Quotas: quotas}
		p.cells[0].storePolicy(policy)
		p.stage(batch)
		p.stage(interactive)
		p.cells[1].storePolicy(policy)
		test(p)
		p.check()
	}
}

func TestTokensFollowAMove(t *testing.T) {
	synctest.Test(t, inTokenPair(tokensQuota, func(p *pair) {
		source, target := p.cells[0], p.cells[1]
		source.runWithTokens(100)
		source.submit(source.acme, tokenJob(300))
		running := source.leaseOne(source.worker, "s", "op")
		p.copy(batch, 0) // the target has an outdated copy of the usage
		source.extendWithTokens(running, 400)
		waiting := source.submit(source.acme, tokenJob(0))

		p.switchOver(batch)
		target.wantQuotaUse("after the move", 600)
		target.wantFlood("half of the rest", batch, 2)
		source.wantFlood("the other half", interactive, 2)

		target.reportOne(withTokens(succeeded(running, "1"), 450))
		target.mustCancelJob(waiting)
		p.switchOver(interactive)
		target.wantQuotaUse("with both classes", 950)
	}))
}

// Once no job is left, the quota has counted exactly what the handlers reported.
func TestTokensAddUpAcrossTwoCells(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, inTokenPair("tokens=1000000,per=month", func(p *pair) {
			r, classes := rand.New(rand.NewPCG(seed, 1)), []pb.Class{batch, interactive}
			var reported int64
			var jobs []string
			for step := range 45 {
				if step%15 == 14 && step < 30 {
					p.switchOver(classes[(step/15+int(seed))%2])
				}

				spec := tokenJob(float64(r.IntN(500)))
				spec.Class = classes[r.IntN(2)]
				w := p.owner(spec.GetClass())
				jobs = append(jobs, w.submit(w.acme, spec))
				if r.IntN(3) > 0 {
					reported += w.endAtRandom(r, w.leaseOne(w.worker, "s", "op"))
				}
			}

			w := p.cells[1]
			for _, id := range jobs {
				w.mustCancelJob(id)
			}
			w.wantQuotaUse("at the end", reported)
		}))
	}
}

// endAtRandom ends an attempt in some way, and returns the tokens that it reported.
func (w *testCell) endAtRandom(r *rand.Rand, l *pb.JobLease) int64 {
	early, total := r.Int64N(100), 100+r.Int64N(300)
	w.extendWithTokens(l, float64(early))
	switch r.IntN(4) {
	case 0:
		w.mustCancelJob(l.GetJobId())
	case 1:
		w.failover()
	}

	outcomes := []*pb.Outcome{
		succeeded(l, "1"), failed(l, &pb.Failure{Error: "e"}), released(l, &pb.Release{}),
	}
	w.reportOne(withTokens(outcomes[r.IntN(len(outcomes))], float64(total)))
	return total
}
