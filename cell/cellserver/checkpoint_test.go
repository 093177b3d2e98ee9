package cellserver_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/cellserver"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func jsonState(text string) *fairleadv1.Payload {
	return &fairleadv1.Payload{
		Body: &fairleadv1.Payload_Json{Json: `"` + text + `"`}, ContentType: "application/json",
	}
}

// checkpoint returns the results of an extension that has a checkpoint.
func (w *testCell) checkpoint(
	l *fairleadv1.JobLease, state *fairleadv1.Payload,
) []*fairleadv1.CheckpointResult {
	return w.report(w.worker, &fairleadv1.ReportRequest{
		Session: "s", Extensions: []*fairleadv1.Extension{
			{JobId: l.GetJobId(), Token: l.GetToken(), Checkpoint: state},
		},
	}).GetCheckpoints()
}

func TestCheckpointIsProtectedLikeAPayload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ring := ringOf(t, 1)
		w := startCell(t, func(c *cellserver.Config) { c.MasterKeys = ring })
		w.mustGiveKey(ring, "")
		same := func(what string, got, want *fairleadv1.Payload) {
			t.Helper()
			if !proto.Equal(got, want) {
				t.Errorf("%s is %v, want %v", what, got, want)
			}
		}
		end := func(l *fairleadv1.JobLease, o *fairleadv1.Outcome) {
			o.JobId, o.Token = l.GetJobId(), l.GetToken()
			w.report(w.worker, &fairleadv1.ReportRequest{
				Session: "s", Outcomes: []*fairleadv1.Outcome{o},
			})
		}
		first, second := jsonState(secretText), jsonState(secretText+" and more")
		id := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		l := w.leaseOne(w.worker, "s", "op")
		if r := w.checkpoint(l, first); len(r) != 1 || r[0].GetRejection() != nil {
			t.Fatalf("not stored: %v", r)
		}
		r := w.checkpoint(l, jsonState(strings.Repeat("x", 16<<10)))
		if r[0].GetRejection().GetField() != "checkpoint" {
			t.Errorf("an oversized checkpoint: %v", r)
		}
		w = w.restored(bytes.NewReader(w.saved()))
		same("the checkpoint after a restore", w.job(w.acme, id).GetCheckpoint(), first)

		end(l, &fairleadv1.Outcome{
			Checkpoint: second,
			Result:     &fairleadv1.Outcome_Failure{Failure: &fairleadv1.Failure{Fatal: true}},
		})
		w.wantNoSecret()
		same("a failed job's result", w.job(w.acme, id).GetResult(), nil)
		if _, err := w.Jobs().RetryJob(w.acme, &fairleadv1.RetryJobRequest{JobId: id}); err != nil {
			t.Fatal(err)
		}
		next := w.leaseOne(w.worker, "s", "op")
		if r := w.checkpoint(l, first); len(r) > 0 {
			t.Errorf("a stale lease's checkpoint: %v", r)
		}
		same("the retried job's checkpoint", next.GetCheckpoint(), second)
		end(next, &fairleadv1.Outcome{
			Result: &fairleadv1.Outcome_Success{Success: &fairleadv1.Success{}},
		})
		same("a succeeded job's checkpoint", w.job(w.acme, id).GetCheckpoint(), nil)
		same("its result", w.job(w.acme, id).GetResult(), nil)
	})
}
