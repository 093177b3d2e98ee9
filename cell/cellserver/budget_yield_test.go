package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Each job takes 1,000 tokens at its start, and reports every 400.
func TestJobIsAskedToYieldOnceItHasSpentItsBudget(t *testing.T) {
	const paced = "4000 tokens/m"
	for name, c := range map[string]struct {
		limit    string
		after    time.Duration
		tokens   float64
		calls    float64
		deadline bool
		yields   bool
	}{
		"within its estimate":    {limit: paced, tokens: 999},
		"ahead of the pace":      {limit: paced, tokens: 1500, yields: true},
		"at the pace":            {limit: paced, tokens: 1200, after: 7 * time.Second},
		"another resource":       {limit: paced, calls: 9000},
		"with a deadline":        {limit: paced, tokens: 9000, deadline: true},
		"within a tenant's own":  {limit: dailyTokens, tokens: 3999},
		"all of a tenant's own":  {limit: dailyTokens, tokens: 4000, yields: true},
		"a budget of job starts": {limit: "4000/m", tokens: 9000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				w.shareTokens(c.limit)
				spec := &pb.JobSpec{Operation: "op"}
				if c.deadline {
					spec.Deadline = timestamppb.New(time.Now().Add(time.Hour))
				}
				w.submit(w.acme, spec)

				l := w.leaseOne(w.worker, "s", "op")
				every := l.GetReportUsageEvery()
				if countsStarts := c.limit == "4000/m"; (every["tokens"] == 400) == countsStarts {
					t.Errorf("the job must report every %v", every)
				}

				time.Sleep(c.after)
				resp := w.report(w.worker, &pb.ReportRequest{
					Session: "s", Extensions: []*pb.Extension{{
						JobId: l.GetJobId(), Token: l.GetToken(),
						Resources: map[string]float64{"tokens": c.tokens, "calls": c.calls},
						CanYield:  true, Checkpoint: jsonPayload("1"),
					}},
				})
				if got := len(resp.GetYields()) > 0; got != c.yields {
					t.Errorf("asked to yield: %v, want %v", got, c.yields)
				}
				w.checkInvariants()
			})
		})
	}
}
