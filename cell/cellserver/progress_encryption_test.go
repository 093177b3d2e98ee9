package cellserver_test

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// startWithMasterKey returns a cell whose tenants have no data keys yet.
func startWithMasterKey(t *testing.T) *testCell {
	t.Helper()
	return startCell(t, func(c *cellserver.Config) { c.MasterKeys = ringOf(t, 1) })
}

// wantProgress checks the progress of acme's only job, both by itself and in a list.
func (w *testCell) wantProgress(when string, want *pb.Progress) {
	w.t.Helper()
	list, err := w.Jobs().ListJobs(w.acme, &pb.ListJobsRequest{})
	if err != nil || len(list.GetJobs()) != 1 {
		w.t.Fatalf("%s, the list is %v (%v), want one job", when, list, err)
	}

	listed := list.GetJobs()[0]
	for _, j := range []*pb.Job{listed, w.job(w.acme, listed.GetId())} {
		if !proto.Equal(j.GetProgress(), want) {
			w.t.Errorf("%s, the progress is %v, want %v", when, j.GetProgress(), want)
		}
	}
}

func TestProgressTextIsNeverStoredInTheClear(t *testing.T) {
	text := secretText + strings.Repeat("x", cell.ProgressTextMax-len(secretText))
	sent := &pb.Progress{Fraction: 0.5, Text: text}
	inOutcome := func(w *testCell, l *pb.JobLease) {
		outcome := failed(l, &pb.Failure{})
		outcome.Progress = sent
		w.finish("s", outcome)
	}
	whileRunning := func(w *testCell, _ *pb.JobLease) { w.wantProgress("while the job runs", sent) }

	for name, end := range map[string]attemptScript{
		"outcome":     inOutcome,
		"lost worker": afterExtension(&pb.Extension{Progress: sent}, whileRunning),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startWithMasterKey(t)
				w.mustGiveKey(ringOf(t, 1), "")

				w.endAttempt(w.leaseNow(w.submitWithAttempts(5)), end)
				w.wantNoSecret()
				w.checkInvariants()
				w.restored(bytes.NewReader(w.saved())).wantProgress("after a restart", sent)
			})
		})
	}
}

func TestProgressTextFromBeforeTheDataKeyIsNotStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWithMasterKey(t)
		extension := &pb.Extension{Progress: &pb.Progress{Fraction: 0.5, Text: secretText}}

		l := w.leaseNow(w.submitWithAttempts(5))
		w.endAttempt(l, afterExtension(extension, func(w *testCell, l *pb.JobLease) {
			w.mustGiveKey(ringOf(t, 1), "")
			endInError(w, l)
		}))
		w.wantNoSecret()
	})
}

// Release 0.9.0 wrote the snapshot. It has one job of an encrypted tenant, which awaits a retry.
func TestProgressTextOfRelease090StillOpens(t *testing.T) {
	snapshot, err := os.ReadFile("testdata/progress-0.9.0.snapshot")
	if err != nil {
		t.Fatal(err)
	}

	synctest.Test(t, func(t *testing.T) {
		want := &pb.Progress{Fraction: 0.5, Text: "page 3 of Zoë's import"}
		w := startWithMasterKey(t).restored(bytes.NewReader(snapshot))
		w.wantProgress("after the upgrade", want)

		list, _ := w.Jobs().ListJobs(w.acme, &pb.ListJobsRequest{})
		w.endAttempt(w.leaseNow(list.GetJobs()[0].GetId()), endInError)
		w.wantProgress("after an attempt without progress", want)
	})
}
