package cellserver_test

import (
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestWaitJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		var ids []string
		for range 3*cellserver.WaitPiece + 1 {
			ids = append(ids, w.submit(w.acme, &pb.JobSpec{Operation: "op"}))
		}
		wait := func(after time.Duration, ended, rejected int, ids ...string) {
			t.Helper()
			began := time.Now()
			resp, err := w.Jobs().WaitJobs(w.acme, &pb.WaitJobsRequest{JobIds: ids})
			if took := time.Since(began).Round(time.Second); err != nil || took != after ||
				len(resp.GetJobs()) != ended || len(resp.GetRejections()) != rejected {
				t.Fatalf("after %v: %v, %v", took, resp, err)
			}
			w.Update(func(replica.View) {
				if w.OpenWaits() > 0 {
					t.Fatal("the call leaked watchers")
				}
			})
		}
		wait(time.Minute, 0, 0, ids...)
		wait(0, 0, 2, ids[0], "nonsense", w.submit(w.globex, &pb.JobSpec{Operation: "op"}))
		for i, id := range ids { // any finished job wakes the call
			time.AfterFunc(time.Second, func() {
				_, _ = w.Jobs().CancelJob(w.acme, &pb.CancelJobRequest{JobId: id})
			})
			wait(time.Second, 1, 0, ids[i:]...)
		}
		wait(0, len(ids), 0, slices.Repeat(ids, 2)...)
		for _, n := range []int{0, 1001} {
			_, err := w.Jobs().WaitJobs(w.acme, &pb.WaitJobsRequest{JobIds: make([]string, n)})
			if connect.CodeOf(err) != connect.CodeInvalidArgument {
				t.Errorf("%d jobs: %v", n, err)
			}
		}
	})
}

func TestOnlyTheLeaseHolderSetsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		lease := w.leaseOne(w.worker, "holder", "op")
		for _, c := range []struct {
			session  string
			sent     *pb.Progress
			fraction float64
			text     string
		}{
			{"holder", &pb.Progress{Fraction: 0.5, Text: "half"}, 0.5, "half"},
			{"holder", nil, 0.5, "half"},
			{"other", &pb.Progress{Text: "mine"}, 0.5, "half"},
			{"holder", &pb.Progress{Fraction: math.NaN()}, 0, ""},
			{
				"holder", &pb.Progress{Fraction: 40, Text: strings.Repeat("€", 99)},
				1, strings.Repeat("€", 85),
			},
		} {
			x := &pb.Extension{JobId: id, Token: lease.GetToken(), Progress: c.sent}
			w.report(w.worker, &pb.ReportRequest{
				Session: c.session, Extensions: []*pb.Extension{x},
			})
			got := w.job(w.acme, id).GetProgress()
			if got.GetFraction() != c.fraction || got.GetText() != c.text {
				t.Errorf("after %v by %s: %v", c.sent, c.session, got)
			}
		}
	})
}
