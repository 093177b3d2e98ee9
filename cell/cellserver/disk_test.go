package cellserver_test

import (
	"bytes"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/damage"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestCellAcceptsWhatAMajorityCanStore(t *testing.T) {
	type disks = map[string]replica.Disk
	empty, full := replica.Disk{Free: 100 << 30}, replica.Disk{Free: 1 << 20}
	for name, c := range map[string]struct {
		followers disks
		accepts   bool
		problem   string
	}{
		"both have space":          {disks{"b": empty, "c": empty}, true, ""},
		"one is full":              {disks{"b": empty, "c": full}, true, "disk of c is"},
		"both are full":            {disks{"b": full, "c": full}, false, "full on b, c"},
		"one is full and one down": {disks{"c": full}, false, "full on c"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := replica.Disk{Name: "a", Free: empty.Free}
				disk.Followers, disk.FollowersNeeded = c.followers, 1
				w := startCell(t, func(cfg *cellserver.Config) {
					cfg.Disk = func() (replica.Disk, error) { return disk, nil }
				})

				w.wantProblem(problem.Overload, c.problem)
				job := &pb.JobSpec{Operation: "op"}
				if c.accepts {
					w.submit(w.acme, job)
					return
				}
				_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{Job: job})
				wantRejection(t, "submit", err, connect.CodeUnavailable, "DISK_FREE_BYTES_MIN", "")
			})
		})
	}
}

// A server may be killed as soon as it has accepted a job, so the payload must be recorded by then.
func TestPayloadIsRecordedBeforeItsJobIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		synctest.Wait()
		w.UseLog(func(index uint64) (io.ReaderAt, error) {
			return bytes.NewReader(w.log.proposed()[index-1]), nil
		}, func(err error) { t.Errorf("the replica stopped: %v", err) })

		var recorded atomic.Int64
		w.UseRecord(func(_ uint64, _ []byte, payloads []damage.Span) {
			time.Sleep(time.Millisecond) // a caller that was answered already runs first
			recorded.Add(int64(len(payloads)))
		})

		payload := jsonPayload(`"` + strings.Repeat("a", 8<<10) + `"`)
		w.submit(w.acme, &pb.JobSpec{Operation: "op", Payload: payload})
		if got := recorded.Load(); got != 1 {
			t.Errorf("%d payloads were recorded when the job was accepted, want 1", got)
		}
	})
}

func TestDamagedPayloadFailsItsJobAndRaisesAProblem(t *testing.T) {
	w := startCell(t, nil)
	w.UseSalvage(func() bool { return true }, nil)
	w.UseLog(func(index uint64) (io.ReaderAt, error) {
		entry := bytes.Replace(w.log.proposed()[index-1], []byte("aaaa"), []byte("aa#a"), 1)
		return bytes.NewReader(entry), nil
	}, func(err error) { t.Errorf("the replica stopped: %v", err) })
	spec := func(operation, letter string) *pb.JobSpec {
		payload := jsonPayload(`"` + strings.Repeat(letter, 60<<10) + `"`)
		return &pb.JobSpec{Operation: operation, Payload: payload}
	}
	id := w.submit(w.acme, spec("op", "a"))
	for range 300 { // more than the leader caches
		w.submit(w.globex, spec("other", "b"))
	}

	wantFailure := func(session string) {
		t.Helper()
		request := &pb.LeaseRequest{Session: session, Operations: []string{"op"}}
		if leases := w.lease(w.worker, request); len(leases) > 0 {
			t.Fatalf("the worker got %d leases, want none", len(leases))
		}
		w.wantState(w.acme, id, engine.Failed)
	}
	wantFailure("first")
	if _, err := w.Jobs().RetryJob(w.acme, &pb.RetryJobRequest{JobId: id}); err != nil {
		t.Fatal(err)
	}
	wantFailure("retry")

	list, err := w.Jobs().ListJobs(w.acme, &pb.ListJobsRequest{Whole: true})
	if err != nil || len(list.GetJobs()) != 1 || !list.GetJobs()[0].GetPayloadDamaged() {
		t.Errorf("got the list %v (%v), want one job with payload_damaged", list, err)
	}

	p := w.wantProblem(problem.DamagedPayloads, "1 payload was damaged")
	if got := problem.Subject(p).GetJobId(); got != id {
		t.Errorf("the problem names the job %q, want %q", got, id)
	}

	w.Forget("acme")
	p = w.wantProblem(problem.DamagedPayloads, "1 payload was damaged")
	if got := problem.Subject(p).GetTenant(); got != "" {
		t.Errorf("the problem names the deleted tenant %q", got)
	}
}
