package cluster

import (
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// addVariedState adds jobs with every field and outcome, and policies of every kind. The resulting
// state is stable for an hour.
func addVariedState(t *testing.T, c *harness.Cluster, tenant, cellName string) {
	t.Helper()
	c.CLI(nil, "tenant", "update", tenant, "--reservation", "interactive=1,batch=0.5",
		"--compute-limit", "900", "--running-max", "400",
		"--credit", "max=600,refill=0.1,extra=2", "--starts", "900/1s", "--weight", "2.5")
	app, pool := dialCell(t, c, tenant, cellName), dialCell(t, c, "worker", cellName)
	jobs := fairleadv1connect.NewJobServiceClient(app.HTTP, app.URL, app.Options...)
	workers := fairleadv1connect.NewWorkerServiceClient(pool.HTTP, pool.URL, pool.Options...)

	hour := durationpb.New(time.Hour)
	submit := func(spec *fairleadv1.JobSpec) string {
		t.Helper()
		resp, err := jobs.Submit(t.Context(), &fairleadv1.SubmitRequest{Job: spec})
		if err != nil {
			t.Fatal(err)
		}
		return resp.GetJobId()
	}
	submit(&fairleadv1.JobSpec{
		Operation: "whole", Class: fairleadv1.Class_CLASS_BATCH, Priority: 7,
		NotBefore: timestamppb.New(time.Now().Add(2 * time.Hour)),
		Deadline:  timestamppb.New(time.Now().Add(9 * time.Hour)), ExecutionTimeout: hour,
		Cost:            1_500_000,
		Retry:           &fairleadv1.RetryPolicy{AttemptsMax: 3, DelayMin: hour, DelayMax: hour},
		Labels:          map[string]string{"a": "b", "c": ""},
		Traceparent:     "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
		ConcurrencyKeys: []*fairleadv1.ConcurrencyKey{{Key: "account", Max: 20}},
		Resources:       map[string]float64{"tokens": 5}, Preemptible: true,
		Payload: &fairleadv1.Payload{
			Body:        &fairleadv1.Payload_Data{Data: []byte{0, 1}},
			ContentType: "image/x-tiny",
		},
	})
	submit(&fairleadv1.JobSpec{
		Operation: "late",
		Deadline:  timestamppb.New(time.Now().Add(time.Second)),
	})
	brief := submit(&fairleadv1.JobSpec{
		Operation: "brief", Retention: durationpb.New(time.Second),
		Deadline: timestamppb.New(time.Now().Add(time.Second)),
	})
	outcomes := map[string]*fairleadv1.Outcome{
		"retried": {Result: &fairleadv1.Outcome_Failure{Failure: &fairleadv1.Failure{
			Error:      "busy",
			RetryAfter: hour,
		}}},
		"fatal": {
			Result: &fairleadv1.Outcome_Failure{
				Failure: &fairleadv1.Failure{Error: "no such customer", Fatal: true},
			},
		},
		"back": {Result: &fairleadv1.Outcome_Release{Release: &fairleadv1.Release{Delay: hour}}},
		"done": {
			Result: &fairleadv1.Outcome_Success{
				Success: &fairleadv1.Success{
					Result: &fairleadv1.Payload{Body: &fairleadv1.Payload_Json{Json: "[1]"}},
				},
			},
			RunTime: durationpb.New(time.Second), Resources: map[string]float64{"cpu_ms": 12.5},
		},
		"held": nil,
	}
	for name, outcome := range outcomes {
		submit(&fairleadv1.JobSpec{
			Operation: name,
			// For that long the running job gets no further charge, so the state is stable.
			Cost:            (10 * time.Minute).Microseconds(),
			ConcurrencyKeys: []*fairleadv1.ConcurrencyKey{{Key: "account", Max: 20}},
		})
		leased, err := workers.Lease(t.Context(), &fairleadv1.LeaseRequest{
			Operations: []string{name}, Slots: 1, MaxJobs: 1, LeaseDuration: hour,
			Wait: durationpb.New(20 * time.Second),
		})
		if err != nil || len(leased.GetLeases()) != 1 {
			t.Fatalf("%s: %v leased, %v", name, leased.GetLeases(), err)
		}
		if outcome == nil {
			continue
		}
		outcome.JobId = leased.GetLeases()[0].GetJobId()
		outcome.Token = leased.GetLeases()[0].GetToken()
		reported, err := workers.Report(t.Context(),
			&fairleadv1.ReportRequest{Outcomes: []*fairleadv1.Outcome{outcome}})
		if err != nil || reported.GetResults()[0].GetRejection() != nil {
			t.Fatalf("%s: %v, %v", name, reported, err)
		}
	}
	// Callers compare snapshots, so the state must not change by itself afterwards.
	harness.Eventually(t, time.Minute, "the brief job has expired and is forgotten", func() bool {
		_, err := jobs.GetJob(t.Context(), &fairleadv1.GetJobRequest{JobId: brief})
		return connect.CodeOf(err) == connect.CodeNotFound
	})
}
