package cellserver_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func ofTask(id string, states ...engine.JobState) *pb.JobFilter {
	f := inStates(states...)
	f.Labels = map[string]string{engine.LabelTaskID: id}
	return f
}

// The index has only unfinished jobs, but a filter must still find the others.
func TestTaskIsFoundInEveryState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		for i := range 600 {
			job := &pb.JobSpec{
				Operation: "op", Class: pb.Class(1 + i%2),
				Labels: map[string]string{engine.LabelTaskID: fmt.Sprint(i % 3)},
			}
			w.submit(w.acme, job)
			w.submit(w.globex, job)
		}
		expect := func(f *pb.JobFilter, own, all int) {
			t.Helper()
			w.checkInvariants()
			counted, found := w.count(w.acme, f), len(w.searchPages(f, 97))
			if counted != int64(own) || found != all {
				t.Errorf("%v: counted %d and found %d, want %d and %d", f, counted, found, own, all)
			}
		}
		expect(ofTask("1", engine.Ready), 200, 400)

		if n := w.cancelAll(w.acme, ofTask("1"), func() {}); n != 200 {
			t.Errorf("cancelled %d jobs, want 200", n)
		}
		expect(ofTask("1", engine.Ready), 0, 200)
		expect(ofTask("1", engine.Ready, engine.Cancelled), 200, 400)
		expect(ofTask("1"), 200, 400)
		expect(ofTask("2", engine.Ready), 200, 400)

		retry := &pb.RetryJobsRequest{Filter: ofTask("1", engine.Cancelled)}
		retry.Filter.Class = pb.Class_CLASS_BATCH
		if _, err := w.Jobs().RetryJobs(w.acme, retry); err != nil {
			t.Fatal(err)
		}
		expect(ofTask("1", engine.Ready), 100, 300)
	})
}

// BenchmarkFindTask makes the calls with which the Celery adapter revokes a task that is gone.
func BenchmarkFindTask(b *testing.B) {
	for _, backlog := range []int{500, 50_000} {
		b.Run(fmt.Sprint("backlog=", backlog), func(b *testing.B) {
			c := newLargeCell(b)
			c.tenant("acme")
			for i := range backlog {
				c.job("acme", func(sp *engine.Spec) {
					task := engine.Label{Name: engine.LabelTaskID, Value: fmt.Sprint(i)}
					sp.Content = engine.Parts{Labels: []engine.Label{task}}.Pack()
					sp.NotBefore = c.now.Add(time.Hour)
				})
			}
			c.flush()
			c.lead()

			f := ofTask("gone", engine.Delayed)
			f.Class = pb.Class_CLASS_BATCH
			cancel := &pb.CancelJobsRequest{Filter: f}
			search := &pb.ScanCellRequest{Kind: pb.ScanKind_SCAN_KIND_JOBS, Filter: f, Limit: 100}
			acme := as(b.Context(), application("acme"))
			operator := as(b.Context(), cell.Caller{
				Key: "key_ops", Permissions: []cell.Permission{cell.PermissionOperate},
			})
			for b.Loop() {
				if _, err := c.s.Jobs().CancelJobs(acme, cancel); err != nil {
					b.Fatal(err)
				}
				if _, err := c.s.Scans().ScanCell(operator, search); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
