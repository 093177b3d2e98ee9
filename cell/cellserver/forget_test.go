package cellserver_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// leaveTraces makes acme appear in every statistic, and globex fail with its own error.
func (w *testCell) leaveTraces() {
	w.t.Helper()
	fail := func(tenant cell.TenantID, op, text string) {
		spec := &pb.JobSpec{Operation: op, Retry: &pb.RetryPolicy{AttemptsMax: 1}}
		w.submit(as(w.t.Context(), application(tenant)), spec)
		outcome := failed(w.leaseOne(w.worker, "s", op), &pb.Failure{Error: text})
		w.report(w.worker, &pb.ReportRequest{Session: "s", Outcomes: []*pb.Outcome{outcome}})
	}
	fail("acme", "own", secretMarker)
	fail("acme", "shared", "no such order 4111")
	fail("globex", "shared", "no such order 7")
	fail("globex", "other", "error of globex")
	if _, err := w.Jobs().GetJob(w.acme, &pb.GetJobRequest{JobId: secretMarker}); err == nil {
		w.t.Fatal("a malformed job id was accepted")
	}
	w.Hit("acme", "request_rate", admit.Observed, 3)
	time.Sleep(5 * time.Second)
}

func TestDeletionClearsStatistics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		var redirectInfo []cell.TenantID
		w.OnErase(func(id cell.TenantID) { redirectInfo = append(redirectInfo, id) })
		w.leaveTraces()
		shown := func() string {
			st := w.status()
			return fmt.Sprint(st.GetFailures(), st.GetRefusals(), st.GetObserved())
		}
		before := shown()
		w.erase()
		for _, text := range []string{secretMarker, "order 4111", "acme"} {
			if !strings.Contains(before, text) || strings.Contains(shown(), text) {
				t.Errorf("want %q only before the deletion:\n%s\n%s", text, before, shown())
			}
		}
		if !strings.Contains(shown(), "error of globex") || !slices.Contains(redirectInfo, "acme") {
			t.Errorf("the status shows %s, and OnErase received %v", shown(), redirectInfo)
		}

		successor := tenancy.TenantPolicy{
			Tenant: "acme", Weight: cell.WeightDefault, Epoch: erasedAt + 2,
		}
		if err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{successor}); err != nil {
			t.Fatal(err)
		}
		usage, err := w.Usage().GetUsage(w.acme, &pb.GetUsageRequest{})
		if err != nil || len(usage.GetHits()) > 0 {
			t.Errorf("the successor's usage is %v, %v", usage, err)
		}
		measures, err := w.Measures().GetTenantMeasures(w.acme, &pb.GetTenantMeasuresRequest{})
		if err != nil || strings.Contains(measures.String(), "shared") {
			t.Errorf("the successor's measures are %v, %v", measures, err)
		}
	})
}

// A follower learns of a deletion from the log, or skips those entries by installing a snapshot.
func TestDeletionClearsAFollowersStatistics(t *testing.T) {
	for _, bySnapshot := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			w.leaveTraces()
			follower, err := cellnode.New(w.config())
			if err != nil {
				t.Fatal(err)
			}
			var applied uint64
			follow := func() {
				for _, data := range w.log.proposed()[applied:] {
					applied++
					follower.Apply(applied, data)
				}
			}
			shows := func() bool {
				_, failures := replica.Query2(follower.Replica, follower.StatusService.Activity)
				return strings.Contains(fmt.Sprint(failures), secretMarker)
			}
			follow()
			if !shows() {
				t.Fatal("the follower does not count errors")
			}
			w.erase()
			if !bySnapshot {
				follow()
			} else if err := follower.Restore(bytes.NewReader(w.saved())); err != nil {
				t.Fatal(err)
			}
			if shows() {
				t.Errorf("by snapshot: %v: the follower keeps the error text", bySnapshot)
			}
		})
	}
}
