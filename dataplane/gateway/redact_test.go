package gateway

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// revealed reports whether a key with only the scope submit finds "secret" in the response.
func revealed[Q, A any](t *testing.T, req *Q, resp *A) bool {
	t.Helper()
	caller := &cell.Caller{Tenant: "acme", Permissions: []cell.Permission{cell.PermissionSubmit}}
	got, err := redacting(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) {
		return connect.NewResponse(resp), nil
	})(context.WithValue(t.Context(), callerKey{}, caller), connect.NewRequest(req))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(fmt.Sprint(got.Any()), "secret")
}

func TestRedaction(t *testing.T) {
	const secret = "secret"
	payload := &pb.Payload{Body: &pb.Payload_Json{Json: secret}}
	retried := &pb.RetryJobResponse{Job: &pb.Job{
		Id: "job", Payload: payload, Result: payload, Error: secret, IdempotencyKey: secret,
		Progress: &pb.Progress{Text: secret}, CallbackUrl: secret,
		Traceparent: secret, Worker: secret, ResultError: secret,
	}}
	if revealed(t, &pb.RetryJobRequest{}, retried) || retried.GetJob().GetId() != "job" {
		t.Errorf("RetryJob returns %v", retried)
	}
	batch := &pb.Batch{CallbackUrl: secret}
	spec := &pb.ScheduleSpec{Job: &pb.JobSpec{Payload: payload}}
	schedule := &pb.Schedule{Spec: spec}
	bulk := &pb.Bulk{Spec: &pb.BulkSpec{Filter: &pb.JobFilter{ErrorContains: secret}}}
	if revealed(t, &pb.CloseBatchRequest{}, &pb.CloseBatchResponse{Batch: batch}) ||
		revealed(t, &pb.CreateBatchRequest{}, &pb.CreateBatchResponse{Batch: batch}) ||
		revealed(t, &pb.StartBulkRequest{}, &pb.StartBulkResponse{Bulk: bulk}) ||
		revealed(t, &pb.UpdateScheduleRequest{}, &pb.UpdateScheduleResponse{Schedule: schedule}) {
		t.Error("a response reveals data that its request did not send")
	}
	// These also show that the calls above left the shared objects unchanged.
	create := &pb.CreateBatchRequest{Callback: &pb.Callback{Url: secret}}
	if !revealed(t, create, &pb.CreateBatchResponse{Batch: batch}) ||
		!revealed(t, &pb.StartBulkRequest{Spec: bulk.GetSpec()},
			&pb.StartBulkResponse{Bulk: bulk}) ||
		!revealed(t, &pb.CreateScheduleRequest{Spec: spec}, &pb.CreateScheduleResponse{
			Schedule: schedule,
		}) {
		t.Error("a response withholds the caller's own input")
	}
}
