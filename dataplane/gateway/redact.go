package gateway

import (
	"context"
	"slices"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A key with the scope submit may cancel a job or pause a schedule that it may not read, and the
// response contains that object. An interceptor removes the tenant's data from it. Interceptors run
// in the process that builds the response, so they cover every protocol and streams alike.

// visibleFields lists, for each message that holds a tenant's data, the fields that are visible
// without the read scope. A field that is added later is withheld until it is listed here.
var visibleFields = map[protoreflect.FullName][]protoreflect.Name{
	"fairlead.v1.Job": {
		"id", "operation", "class", "state", "priority", "not_before", "deadline",
		"execution_timeout", "cost", "retry", "retention", "create_time", "lease_time",
		"finish_time", "attempt", "failed_attempts", "lost_attempts", "result_expired",
		"charged_cost", "preemptible", "wait", "payload_expired", "payload_damaged",
		"sidelined", "unique_policy",
		"delay_max", "replaced_by_job_id", "retry_time", "finished_duration",
		"previous_execution_timeout", "execution_timeout_since_attempt", "wake_up_pending",
	},
	"fairlead.v1.JobSpec": {
		"operation", "class", "priority", "delay", "execution_timeout", "cost", "retry",
		"retention", "preemptible", "deadline_after", "rank", "unique_policy", "delay_max",
		"keep_log",
	},
	"fairlead.v1.JobFilter": {
		"states", "operation", "class", "older_than", "newer_than", "submitted_after",
		"submitted_before", "ended_after", "ended_before", "job_ids", "id_part", "stranded",
	},
	"fairlead.v1.Batch": {
		"id", "class", "state", "counts", "create_time", "close_time", "finish_time", "retention",
		"then_job_id", "on_success_job_id", "on_failure_job_id", "time_left", "jobs_per_second",
		"cancel_time",
	},
}

// redactionFor adds the interceptor to the procedures that need it. Submit does not pay for it.
func redactionFor(spec connect.Spec) []connect.HandlerOption {
	proc := procedureAt(spec.Procedure)
	if !proc.ForTenant || (proc.Scope == cell.PermissionRead && proc.OrScope == 0) {
		return nil
	}
	method, typed := spec.Schema.(protoreflect.MethodDescriptor)
	if typed && !holdsTenantData(method.Output(), map[protoreflect.FullName]bool{}) {
		return nil
	}
	interceptor := connect.UnaryInterceptorFunc(redacting)
	return []connect.HandlerOption{connect.WithInterceptors(interceptor)}
}

func holdsTenantData(m protoreflect.MessageDescriptor, seen map[protoreflect.FullName]bool) bool {
	if m == nil || seen[m.FullName()] {
		return false
	}
	seen[m.FullName()] = true
	for i := range m.Fields().Len() {
		if holdsTenantData(m.Fields().Get(i).Message(), seen) {
			return true
		}
	}
	return visibleFields[m.FullName()] != nil
}

func redacting(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		resp, err := next(ctx, req)
		if c, _ := CallerFrom(ctx); err != nil || c.May(cell.PermissionRead) || c.Operates() {
			return resp, err
		}

		if m, ok := resp.Any().(proto.Message); ok && !echoes(req.Any(), m) {
			// The handler may share parts of its response with stored objects.
			redacted := proto.Clone(m)
			redact(redacted.ProtoReflect())
			proto.Reset(m)
			proto.Merge(m, redacted)
		}
		return resp, nil
	}
}

// echoes reports whether the tenant's data in a response is only what the request itself sent.
func echoes(req any, resp proto.Message) bool {
	switch resp := resp.(type) {
	case interface{ GetSchedule() *pb.Schedule }:
		req, ok := req.(interface{ GetSpec() *pb.ScheduleSpec })
		return ok && proto.Equal(req.GetSpec(), resp.GetSchedule().GetSpec())
	case *pb.StartBulkResponse:
		req, ok := req.(*pb.StartBulkRequest)
		sent, stored := req.GetSpec().GetFilter(), resp.GetBulk().GetSpec().GetFilter()
		return ok && proto.Equal(
			&pb.JobFilter{
				Labels: sent.GetLabels(), ErrorContains: sent.GetErrorContains(),
				ErrorGroup: sent.GetErrorGroup(), IdempotencyKey: sent.GetIdempotencyKey(),
			},
			withheldPart(stored))
	case *pb.CreateBatchResponse:
		req, ok := req.(*pb.CreateBatchRequest)
		sent := &pb.Batch{CallbackUrl: req.GetCallback().GetUrl()}
		return ok && proto.Equal(sent, withheldPart(resp.GetBatch()))
	}
	return false
}

// withheldPart returns the fields of m that need the read scope.
func withheldPart(m proto.Message) proto.Message {
	part := m.ProtoReflect().New()
	for field, value := range m.ProtoReflect().Range {
		if withheld(field) {
			part.Set(field, value)
		}
	}
	return part.Interface()
}

func withheld(field protoreflect.FieldDescriptor) bool {
	visible, listed := visibleFields[field.ContainingMessage().FullName()]
	return listed && !slices.Contains(visible, field.Name())
}

// redact clears the withheld fields of m and of every message in it.
func redact(m protoreflect.Message) {
	for field, value := range m.Range {
		switch {
		case withheld(field):
			m.Clear(field)
		case field.IsMap():
			for _, item := range value.Map().Range {
				if field.MapValue().Message() != nil {
					redact(item.Message())
				}
			}
		case field.Message() == nil:
		case field.IsList():
			for i := range value.List().Len() {
				redact(value.List().Get(i).Message())
			}
		default:
			redact(value.Message())
		}
	}
}
