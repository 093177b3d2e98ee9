package cellserver_test

import (
	"bytes"
	"context"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A worker gets every field of a lease, in every encoding.
func TestLeaseInEveryEncoding(t *testing.T) {
	at := time.Unix(1_800_000_000, 17)
	le := leader.Leased{
		JobID: cell.JobID{1}, Token: engine.Token{Nonce: 7}, Attempt: 3, Failed: 2,
		Lane:    cell.Lane{Tenant: "acme", Class: cell.ClassBatch},
		Created: cell.InstantOf(at), Duration: 1500 * time.Millisecond,
	}
	le.Spec = engine.Spec{
		Operation: "op", NotBefore: le.Created + 1, Deadline: le.Created + 2,
		ExecutionTimeout: time.Hour, Retry: engine.Retry{AttemptsMax: 9},
	}
	le.LogBytesMax = 8 << 10
	le.TenantSlotsMax, le.Excludable = 7, true
	le.ReportUsageEvery = &cell.Resources{cell.ResourceCalls: 3 * cell.Unit}
	le.Spec.Links = &engine.Links{Sequence: "ledger"}
	var leases []leader.Leased
	want := &fairleadv1.ReportResponse{}
	for _, p := range []engine.Payload{
		{Kind: engine.PayloadJSON, Data: []byte(`{}`)},
		{Kind: engine.PayloadData, Data: make([]byte, 300), ContentType: "x/y"},
		{Kind: engine.PayloadData},
		{},
	} {
		labels := []engine.Label{{Name: "a", Value: "ä"}, {Name: "b"}}
		le.Spec.Content = engine.Parts{Payload: p, Labels: labels, Traceparent: "trace"}.Pack()
		le.Checkpoint = p
		leases = append(leases, le)
		want.Leases = append(want.Leases, &fairleadv1.JobLease{
			JobId: le.JobID.String(), Token: "0.0.7", Tenant: "acme", Operation: "op",
			LogBytesMax: 8 << 10, Class: fairleadv1.Class_CLASS_BATCH, Attempt: 3, AttemptsMax: 9,
			AttemptsFailed: 2, Payload: convert.PayloadTo(&p), Labels: cellserver.LabelsTo(labels),
			Traceparent: "trace", CreateTime: timestamppb.New(at),
			NotBefore: timestamppb.New(at.Add(1)), Deadline: timestamppb.New(at.Add(2)),
			ExecutionTimeout: durationpb.New(time.Hour), LeaseDuration: durationpb.New(le.Duration),
			Checkpoint: convert.PayloadTo(&p), CheckpointBytesMax: 16 << 10, Sequence: "ledger",
			AcceptsProgress: true, ReportUsageEvery: map[string]float64{"calls": 3},
			TenantSlotsMax: 7, AcceptsBusy: true, Excludable: true, AcceptsRetriedError: true,
		})
	}
	leases[0].Spec.Retry.AttemptsMax = cell.AttemptsOnce
	leases[0].ConfirmStart, want.Leases[0].ConfirmStart = true, true
	leases[0].Waits = []engine.Wait{{
		Name: "pages", For: []engine.Dependency{{Batch: "b"}}, Result: engine.WaitTimedOut, Unfinished: 2,
	}}
	want.Leases[0].Waits = []*fairleadv1.WaitRecord{{
		Name: "pages", BatchIds: []string{"b"}, Result: fairleadv1.WaitResult_WAIT_RESULT_TIMED_OUT,
		Unfinished: 2,
	}}
	want.Leases[0].AttemptsMax, want.Leases[0].AtMostOnce = 1, true

	whole := want.GetLeases()[0].ProtoReflect()
	for i := range whole.Descriptor().Fields().Len() {
		// Only a gateway sets the cell, so the responses below must not have it.
		if f := whole.Descriptor().Fields().Get(i); !whole.Has(f) && f.Name() != "cell" {
			t.Errorf("add %s to appendLease and to this test", f.Name())
		}
	}
	server := httptest.NewServer(connect.NewUnaryHandlerSimple("/s/m",
		func(ctx context.Context, _ *fairleadv1.ReportRequest) (*fairleadv1.ReportResponse, error) {
			resp := &fairleadv1.ReportResponse{}
			return resp, cellserver.AddLeases(ctx, resp, leases)
		}))
	defer server.Close()
	for name, options := range map[string][]connect.ClientOption{
		"binary": nil, "JSON": {connect.WithProtoJSON()}, "gRPC": {connect.WithGRPC()},
		"gRPC with JSON": {connect.WithGRPC(), connect.WithProtoJSON()},
	} {
		client := connect.NewClient[fairleadv1.ReportRequest, fairleadv1.ReportResponse](
			server.Client(), server.URL+"/s/m", options...)
		got, err := client.CallUnary(t.Context(), connect.NewRequest(&fairleadv1.ReportRequest{}))
		if err != nil || !proto.Equal(got.Msg, want) {
			t.Errorf("%s: %v, %v\nwant %v", name, got, err, want)
		}
	}
}

func TestSubmissionIsLoggedPacked(t *testing.T) {
	w := startCell(t, nil)
	w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op", Payload: jsonPayload("17")})

	content := engine.Parts{Payload: engine.Payload{Kind: engine.PayloadJSON, Data: []byte("17")}}
	packed := func(entry []byte) bool { return bytes.Contains(entry, content.Pack()) }
	if !slices.ContainsFunc(w.log.proposed(), packed) {
		t.Error("no entry has the packed content")
	}
}
