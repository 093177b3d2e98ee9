package cellserver_test

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const dailyTokens = "4000 tokens/day per tenant unpaced"

// shareTokens creates the budget llm, of which each job takes 1,000 tokens, and returns its usage.
func (w *testCell) shareTokens(limit string) int64 {
	w.t.Helper()
	resp, err := w.Tenancy().ShareBudgets(w.t.Context(), &pb.ShareBudgetsRequest{
		Version: 1, Shares: []*pb.BudgetShare{
			{Id: "llm", Limit: limit, Share: 4000, Operations: map[string]int32{"op": 1000}},
		},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetUses()[0].GetUsed()
}

// wantBrokenRuns submits ten jobs of acme, fails all that start, and checks how many did.
func (w *testCell) wantBrokenRuns(want int, reported map[string]float64) {
	w.t.Helper()
	for range 10 {
		w.submitWithAttempts(1)
	}

	got := 0
	for leases := w.poll("s"); len(leases) > 0; leases = w.poll("s") {
		for _, l := range leases {
			outcome := failed(l, &pb.Failure{})
			outcome.Resources = reported
			w.finish("s", outcome)
			got++
		}
	}
	w.checkInvariants()
	if got != want {
		w.t.Fatalf("%d jobs ran, want %d", got, want)
	}
}

func TestReportedZeroSettlesABudget(t *testing.T) {
	zero := map[string]float64{"tokens": 0}
	for name, c := range map[string]struct {
		limit    string
		reported map[string]float64
		runs     int
		used     int64
	}{
		"per tenant":       {dailyTokens, zero, 10, 0},
		"paced":            {"4000 tokens/day per tenant", zero, 10, 0},
		"shared":           {"4000 tokens/day", zero, 10, 0},
		"no report":        {dailyTokens, nil, 4, 4000},
		"another resource": {dailyTokens, map[string]float64{"calls": 0}, 4, 4000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				w.shareTokens(c.limit)
				w.wantBrokenRuns(c.runs, c.reported)

				w = w.restored(bytes.NewReader(w.saved()))
				if got := w.shareTokens(c.limit); got != c.used {
					t.Errorf("after a restore, %d tokens are used, want %d", got, c.used)
				}
			})
		})
	}
}

// resetTokens sends acme's policy with a reset of the budget llm at the given time.
func (w *testCell) resetTokens(at time.Time, weight cell.Weight) {
	w.t.Helper()
	policy := tenancy.TenantPolicy{
		Tenant: "acme", Weight: weight, Epoch: 1,
		QuotaResets: tenancy.QuotaResets(fmt.Sprint("budget/llm@", at.UnixNano())),
	}
	if err := w.Configure(w.t.Context(), nil, []tenancy.TenantPolicy{policy}); err != nil {
		w.t.Fatal(err)
	}
}

func TestResetGivesATenantItsBudgetBackOnce(t *testing.T) {
	for _, limit := range []string{dailyTokens, "4000 tokens/day per key unpaced"} {
		for _, restore := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				w.shareTokens(limit)
				for range 10 {
					w.submit(w.globex, &pb.JobSpec{Operation: "op", Retry: &pb.RetryPolicy{AttemptsMax: 1}})
				}
				w.wantBrokenRuns(8, nil)

				at := time.Now()
				w.resetTokens(at, cell.WeightDefault)
				if restore {
					w = w.restored(bytes.NewReader(w.saved()))
				}
				if got := w.shareTokens(limit); got != 4000 {
					t.Errorf("%d tokens are used, want the 4000 of globex", got)
				}
				w.wantBrokenRuns(4, nil)

				w.resetTokens(at, 2*cell.WeightDefault) // a later policy repeats the reset
				w.wantBrokenRuns(0, nil)
			})
		}
	}
}

func TestBudgetResetDuringAMigration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const class = pb.Class_CLASS_BATCH
		p := openPair(t, nil)
		source, target := p.owner(class), p.other(class)
		source.shareTokens(dailyTokens)
		target.shareTokens(dailyTokens)
		source.wantBrokenRuns(4, nil)

		p.stage(class)
		target.resetTokens(time.Now(), cell.WeightDefault) // the source has not heard of it yet
		p.switchOver(class)

		target.wantBrokenRuns(2, nil) // with one class, it has half of the limit
	})
}

func TestResetGivesASharedBudgetBack(t *testing.T) {
	for _, restore := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			w.shareTokens("4000 tokens/day unpaced")
			w.wantBrokenRuns(4, nil)

			req := &pb.ShareBudgetsRequest{ResumeBudget: "llm", ResetUsage: true}
			if _, err := w.Tenancy().ShareBudgets(t.Context(), req); err != nil {
				t.Fatal(err)
			}
			if restore {
				w = w.restored(bytes.NewReader(w.saved()))
			}
			w.wantBrokenRuns(4, nil)
		})
	}
}

// Otherwise a change of leader could undo a reset that the operator has seen succeed.
func TestResetIsConfirmedOnlyOnceCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.shareTokens("4000 tokens/day unpaced")
		w.wantBrokenRuns(4, nil)

		commit := w.log.hold()
		defer commit()
		confirmed := make(chan error, 1)
		go func() {
			req := &pb.ShareBudgetsRequest{ResumeBudget: "llm", ResetUsage: true}
			_, err := w.Tenancy().ShareBudgets(t.Context(), req)
			confirmed <- err
		}()
		synctest.Wait()
		if len(confirmed) > 0 {
			t.Error("got a response before the commit, want none")
		}

		commit()
		if err := <-confirmed; err != nil {
			t.Errorf("after the commit, got %v, want success", err)
		}
	})
}

// A runaway job raises its tenant's estimate to the whole limit, which would then allow one job.
func TestResetForgetsARunawayEstimate(t *testing.T) {
	for _, restore := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			w.shareTokens(dailyTokens)
			w.submitWithAttempts(1)
			runaway := failed(w.poll("s")[0], &pb.Failure{})
			runaway.Resources = map[string]float64{"tokens": 20_000}
			w.finish("s", runaway)

			w.resetTokens(time.Now(), cell.WeightDefault)
			if restore {
				w = w.restored(bytes.NewReader(w.saved()))
			}
			w.wantBrokenRuns(10, map[string]float64{"tokens": 10})
		})
	}
}

func TestResetDoesNotReturnARunningJobsEstimateTwice(t *testing.T) {
	for _, limit := range []string{dailyTokens, "4000 tokens/day unpaced"} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			w.shareTokens(limit)
			w.submitWithAttempts(1)
			earlier := failed(w.poll("earlier")[0], &pb.Failure{})
			earlier.Resources = map[string]float64{"tokens": 0}

			// Each kind of budget ignores the other kind's reset.
			w.resetTokens(time.Now(), cell.WeightDefault)
			req := &pb.ShareBudgetsRequest{ResumeBudget: "llm", ResetUsage: true}
			if _, err := w.Tenancy().ShareBudgets(t.Context(), req); err != nil {
				t.Fatal(err)
			}
			w.wantBrokenRuns(4, nil)

			w.finish("earlier", earlier)
			w.wantBrokenRuns(0, nil)
		})
	}
}
