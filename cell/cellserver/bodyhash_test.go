package cellserver_test

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A repeated submission is a duplicate even if its trace context and clock-derived times differ.
func TestDuplicatesIgnoreTraceAndClock(t *testing.T) {
	same := map[string]func(*fairleadv1.JobSpec){
		"traceparent": func(j *fairleadv1.JobSpec) { j.Traceparent = "00-2" },
		"not_before": func(j *fairleadv1.JobSpec) {
			j.NotBefore = timestamppb.New(time.Now().Add(2 * time.Hour))
		},
		"delay": func(j *fairleadv1.JobSpec) { j.Delay = durationpb.New(2 * time.Hour) },
		"deadline": func(j *fairleadv1.JobSpec) {
			j.Deadline = timestamppb.New(time.Now().Add(10 * time.Hour))
		},
		"deadline_after": func(j *fairleadv1.JobSpec) {
			j.DeadlineAfter = durationpb.New(10 * time.Hour)
		},
		"retry_key": func(j *fairleadv1.JobSpec) { j.RetryKey = true },
	}
	changes := maps.Clone(same)
	maps.Copy(changes, map[string]func(*fairleadv1.JobSpec){
		"payload":   func(j *fairleadv1.JobSpec) { j.Payload = jsonPayload("2") },
		"operation": func(j *fairleadv1.JobSpec) { j.Operation = "other" },
		"labels":    func(j *fairleadv1.JobSpec) { j.Labels = map[string]string{"a": "b"} },
		"priority":  func(j *fairleadv1.JobSpec) { j.Priority = 7 },
		"retry": func(j *fairleadv1.JobSpec) {
			j.Retry = &fairleadv1.RetryPolicy{AttemptsMax: 2}
		},
	})
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		first := &fairleadv1.JobSpec{
			Operation: "op", Payload: jsonPayload("1"), Traceparent: "00-1", IdempotencyKey: "k",
		}
		id := w.submit(w.acme, first)
		for name, change := range changes {
			spec := proto.CloneOf(first)
			change(spec)
			resp, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{Job: spec})
			if same[name] == nil {
				wantRejection(t, name, err, connect.CodeAlreadyExists, "KEY_TAKEN",
					"idempotency_key")
			} else if err != nil || resp.GetJobId() != id || !resp.GetDuplicate() {
				t.Errorf("with another %s: %v, %v", name, resp, err)
			}
		}
	})
}

// A relative deadline uses the server's clock, not the caller's.
func TestDeadlineAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		for name, wrong := range map[string]*timestamppb.Timestamp{
			"none": nil, "behind": timestamppb.New(time.Now().Add(-time.Hour)),
			"ahead": timestamppb.New(time.Now().Add(time.Hour)),
		} {
			id := w.submit(w.acme, &fairleadv1.JobSpec{
				Operation: "op", Deadline: wrong, DeadlineAfter: durationpb.New(time.Minute),
			})
			time.Sleep(59 * time.Second)
			w.wantState(w.acme, id, engine.Ready)
			time.Sleep(2 * time.Second)
			if w.job(w.acme, id).GetState() != convert.StateTo(engine.Expired) {
				t.Errorf("%s: still waiting after the deadline", name)
			}
		}
		_, err := w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{
			Job: &fairleadv1.JobSpec{Operation: "op", DeadlineAfter: durationpb.New(-1)},
		})
		wantRejection(t, "negative", err, connect.CodeInvalidArgument, "BAD_FIELD",
			"job.deadline_after")
	})
}
