package cellserver_test

import (
	"bytes"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fairlead/fairlead/cell/replica"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Every call that returns a payload loads it without the cell's lock, and only a long backlog reads
// the disk.
func TestCallsLoadStoredPayloads(t *testing.T) {
	for _, backlog := range []int{10, 300} {
		w := startCell(t, nil)
		var reads atomic.Int64
		w.UseLog(func(index uint64) (io.ReaderAt, error) {
			w.View(func(replica.View) { reads.Add(1) }) // deadlocks if the caller has the lock
			return bytes.NewReader(w.log.proposed()[index-1]), nil
		}, func(err error) { t.Error(err) })
		want := `"` + strings.Repeat("a", 4<<10) + `"`
		id := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op", Payload: jsonPayload(want)})
		filler := jsonPayload(`"` + strings.Repeat("b", 60<<10) + `"`)
		for range backlog {
			w.submit(w.globex, &fairleadv1.JobSpec{Operation: "other", Payload: filler})
		}
		wantPayload := func(call string, got *fairleadv1.Payload, err error) {
			t.Helper()
			if err != nil || got.GetJson() != want {
				t.Errorf("%s returned %d bytes of payload and %v", call, len(got.GetJson()), err)
			}
			if n := reads.Swap(0); (n > 0) != (backlog > 10) {
				t.Errorf("%s read the disk %d times with a backlog of %d jobs", call, n, backlog)
			}
		}
		wantPayload("get", w.job(w.acme, id).GetPayload(), nil)
		list, err := w.Jobs().ListJobs(w.acme, &fairleadv1.ListJobsRequest{Whole: true})
		if len(list.GetJobs()) != 1 {
			t.Fatalf("listed %d jobs: %v", len(list.GetJobs()), err)
		}
		wantPayload("list", list.GetJobs()[0].GetPayload(), err)
		cancelled, err := w.Jobs().CancelJob(w.acme, &fairleadv1.CancelJobRequest{JobId: id})
		wantPayload("cancel", cancelled.GetJob().GetPayload(), err)
		retried, err := w.Jobs().RetryJob(w.acme, &fairleadv1.RetryJobRequest{JobId: id})
		wantPayload("retry", retried.GetJob().GetPayload(), err)
		wantPayload("lease", w.leaseOne(w.worker, "s", "op").GetPayload(), nil)
	}
}
