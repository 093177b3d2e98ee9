package forward

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobage"
	"github.com/fairlead/fairlead/proto/wire"
)

// agesAt returns the headers with ages of the last submission that an agent has served. The agent
// does not lead before the given time.
func (w *migratingCluster) agesAt(agent string, leads time.Time) *[2]string {
	var seen [2]string
	serve := w.agents[agent].serve
	w.agents[agent].serve = func(rw http.ResponseWriter, r *http.Request) {
		if time.Now().Before(leads) {
			rw.Header().Set(wire.HeaderNotLeader, "1")
			return
		}
		seen = [2]string{r.Header.Get(jobage.Header), r.Header.Get(jobage.HeaderHeld)}
		serve(rw, r)
	}
	return &seen
}

func wantHeld(t *testing.T, held string, least time.Duration) {
	t.Helper()
	if d, err := time.ParseDuration(held + "ms"); err != nil || d < least || d > least+time.Second {
		t.Errorf("the gateway held the request for %q ms, want about %v", held, least)
	}
}

func TestACellLearnsHowLongAnElectionHeldASubmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newMigratingCluster(t, nil)
		defer w.close()
		seen := w.agesAt("a-1", time.Now().Add(2*time.Second))
		req := &fairleadv1.SubmitRequest{Job: &fairleadv1.JobSpec{Operation: "op"}}

		if _, err := w.jobService().Submit(jobage.Attach(t.Context(), time.Second), req); err != nil {
			t.Fatal(err)
		}
		wantHeld(t, seen[1], 2*time.Second)
		if seen[0] != "1000" {
			t.Errorf("the caller's age arrived as %q", seen[0])
		}

		ctx, call := connect.NewClientContext(t.Context())
		call.RequestHeader().Set(jobage.HeaderHeld, "9000")
		if _, err := w.jobService().Submit(ctx, req); err != nil || *seen != [2]string{} {
			t.Errorf("an ordinary try arrived with %q: %v", *seen, err)
		}
	})
}

func TestRedirectedJobsKeepTheirAges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newMigratingCluster(t, nil)
		defer w.close()
		seen := w.agesAt("b-1", time.Now())
		w.fence(lane(cell.ClassBatch))
		w.commitLane(lane(cell.ClassBatch), "b", 0, time.Second)

		stays := &fairleadv1.JobSpec{Operation: "op"}
		moves := &fairleadv1.JobSpec{Operation: "op", Class: fairleadv1.Class_CLASS_BATCH}
		ctx := jobage.Attach(t.Context(), 3*time.Second, 2*time.Second, time.Second)
		_, err := w.jobService().SubmitBatch(ctx,
			&fairleadv1.SubmitBatchRequest{Jobs: []*fairleadv1.JobSpec{moves, stays, moves}})
		wantHeld(t, seen[1], time.Second)
		if err != nil || seen[0] != "3000,1000" {
			t.Errorf("the ages arrived as %q: %v", seen[0], err)
		}
	})
}
