package cellserver_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/replica"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// For every outcome of two entries in flight, no caller is wrongly told "applied" or "not applied".
// The cell keeps serving, and a repeated call creates each job once.
func TestTwoEntriesInFlight(t *testing.T) {
	outcomes := map[string]entryOutcome{
		"applied":           {},
		"refused":           {dropped: true, err: replica.ErrNotLeading},
		"lost":              {dropped: true, err: errUnclear},
		"applied unknowing": {err: errUnclear},
	}
	for firstName, first := range outcomes {
		for secondName, second := range outcomes {
			t.Run(firstName+"/"+secondName, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { twoInFlight(t, first, second) })
			})
		}
	}
}

func twoInFlight(t *testing.T, first, second entryOutcome) {
	t.Helper()
	w := startCell(t, oneJobPerEntry)
	request := &fairleadv1.SubmitBatchRequest{}
	for i := range 2 { // one job per entry
		request.Jobs = append(request.Jobs,
			&fairleadv1.JobSpec{Operation: "op", IdempotencyKey: fmt.Sprint(i)})
	}
	submit := func() error {
		_, err := w.Jobs().SubmitBatch(w.acme, request)
		return err
	}
	jobs := func() int {
		return replica.Query(w.Replica, func(v replica.View) int {
			return v.State.JobCount()
		})
	}
	before := len(w.log.proposed())
	release := w.log.hold()
	w.log.next(first, second)
	answer := inBackground(submit)
	synctest.Wait()
	if n := len(w.log.proposed()) - before; n != 2 || len(answer) > 0 {
		t.Fatalf("%d entries are in flight, and %d responses were sent", n, len(answer))
	}
	release()
	err := <-answer
	synctest.Wait()
	switch {
	case err == nil && jobs() != 2:
		t.Errorf("two jobs were accepted, but %d exist", jobs())
	case err != nil && first.err == nil && second.err == nil:
		t.Error(err)
	case err != nil && jobs() > 0:
		wantRejection(t, "the batch", err, connect.CodeUnavailable, "OUTCOME_UNKNOWN", "")
	}
	if err := submit(); err != nil || jobs() != 2 {
		t.Errorf("repeated call: %d jobs, %v", jobs(), err)
	}
	w.checkInvariants()
}

func oneJobPerEntry(c *cellserver.Config) {
	c.Leader.EntryBytesMax, c.Leader.EntryBytesAloneMax, c.Leader.CallBytesPerEntry = 1, 1, 1
}
