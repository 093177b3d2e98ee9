package cellserver_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Full batches reuse each other's memory. Concurrent and later submissions must not change a job.
func TestBatchesShareMemory(t *testing.T) {
	w := startCell(t, nil)
	var mu sync.Mutex
	payloads := map[string]string{} // by job
	var callers sync.WaitGroup
	for caller := range 4 {
		callers.Go(func() {
			for round := range 5 {
				req := &fairleadv1.SubmitBatchRequest{}
				for i := range admit.BatchMax - round {
					job := &fairleadv1.JobSpec{
						Operation: "op",
						Payload:   jsonPayload(fmt.Sprintf("[%d,%d,%d]", caller, round, i)),
					}
					if i%7 == 3 {
						job.Cost = -1 // the next job takes its position
					}
					req.Jobs = append(req.Jobs, job)
				}
				resp, err := w.Jobs().SubmitBatch(w.acme, req)
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				for i, r := range resp.GetResults() {
					if bad := r.GetRejection() != nil; bad != (i%7 == 3) {
						t.Errorf("job %d of a batch: %v", i, r)
					} else if !bad {
						payloads[r.GetJobId()] = req.GetJobs()[i].GetPayload().GetJson()
					}
				}
				mu.Unlock()
			}
		})
	}
	callers.Wait()
	for id, want := range payloads {
		if got := w.job(w.acme, id).GetPayload().GetJson(); got != want {
			t.Fatalf("%s has %s, and was submitted with %s", id, got, want)
		}
	}
	w.View(func(v replica.View) {
		if got := v.State.Count(engine.Ready); got != int64(len(payloads)) {
			t.Errorf("%d jobs, of %d accepted", got, len(payloads))
		}
	})
}
