package access

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// marker is stored in the data of the tenant acme. Only API keys with the read scope may see it.
const marker = "private-marker"

// transport makes a call and returns all of its response and error as text.
type transport func(procedure string, request proto.Message) string

// searchForMarker makes every call that a key without the scope read may make for acme, about
// objects that hold the marker, over every transport.
func (m *matrix) searchForMarker(dial func(who string, named cell.TenantID) *client.Conn) {
	owner, found := dial("tenant submit,read", ""), map[string]bool{}
	tenants := map[cell.TenantID]cell.OrganizationID{"acme": "group"}
	callers := []string{
		"tenant submit", "tenant submit,read", "platform submit", "organization submit",
	}
	for _, who := range testenv.Size(callers[:2], callers) {
		caller := m.identities[who].caller
		transports, closeStream := m.transports(dial(who, "acme"), dial(who, ""))
		for _, procedure := range slices.Sorted(maps.Keys(m.rules)) {
			rule := m.rules[procedure]
			if rule.For != Tenant || !slices.Contains(rule.Scopes, "submit") ||
				rule.Answer(caller, "acme", tenants) != 0 {
				continue
			}
			for name, call := range transports {
				for _, cancelled := range []bool{false, true} {
					response := call(procedure, m.storeMarker(owner, rule.Method.Input(),
						cancelled))
					if !strings.Contains(response, marker) {
						continue
					}
					found[procedure] = true
					if !caller.May(cell.PermissionRead) {
						m.t.Errorf("%s by %s over %s reveals the marker: %.200s",
							procedure, who, name, response)
					}
				}
			}
		}
		closeStream()
	}
	// A key that may read finds the marker, which shows that the requests reach the objects.
	for _, procedure := range []string{
		rpc.JobServiceCancelJobProcedure, rpc.JobServiceRetryJobProcedure,
		rpc.ScheduleServicePauseScheduleProcedure, rpc.ScheduleServiceResumeScheduleProcedure,
		rpc.BulkServiceStopBulkProcedure,
	} {
		if !found[procedure] {
			m.t.Errorf("%s does not return the marker to a key that may read", procedure)
		}
	}
}

// storeMarker stores the marker in new objects and returns a request that names them. A submission
// reuses the job's idempotency key, and a new schedule reuses the schedule's ID.
func (m *matrix) storeMarker(
	owner *client.Conn, input protoreflect.MessageDescriptor, cancelled bool,
) proto.Message {
	m.marked++
	ctx, id := m.t.Context(), fmt.Sprintf("id-%d", m.marked)
	job := &pb.JobSpec{
		Operation: "op", Payload: &pb.Payload{Body: &pb.Payload_Json{Json: `"` + marker + `"`}},
		Labels:          map[string]string{"label": marker},
		ConcurrencyKeys: []*pb.ConcurrencyKey{{Key: marker, Max: 1}},
	}
	must(rpc.NewScheduleServiceClient(owner.HTTP, owner.URL).CreateSchedule(ctx,
		&pb.CreateScheduleRequest{Id: id, Spec: &pb.ScheduleSpec{Cron: "0 0 29 2 *", Job: job}}))
	if input.ParentFile().Path() == "fairlead/v1/bulk.proto" {
		bulks := rpc.NewBulkServiceClient(owner.HTTP, owner.URL)
		must(bulks.StartBulk(ctx, &pb.StartBulkRequest{Id: id, Spec: &pb.BulkSpec{
			Action: pb.BulkAction_BULK_ACTION_RETRY, Filter: &pb.JobFilter{ErrorContains: marker},
		}}))
		must(bulks.StopBulk(ctx, &pb.StopBulkRequest{Id: id}))
	}
	job.IdempotencyKey = id
	jobs := rpc.NewJobServiceClient(owner.HTTP, owner.URL)
	jobID := must(jobs.Submit(ctx, &pb.SubmitRequest{Job: job})).GetJobId()
	if cancelled {
		must(jobs.CancelJob(ctx, &pb.CancelJobRequest{JobId: jobID}))
	}
	request, other := dynamicpb.NewMessage(input), `{"operation": "op", "idempotencyKey": "`+id+`"}`
	fields := fmt.Sprintf(`{"id": %q, "batchId": %[1]q, "jobId": %q, "job": %s, "jobs": [%[3]s],
		"filter": {"operation": "none"},
		"spec": {"cron": "0 0 29 2 *", "job": {"operation": "op"}, "action": "BULK_ACTION_RETRY"}}`,
		id, jobID, other)
	err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(fields), request)
	if err != nil {
		m.t.Fatal(err)
	}
	return request
}

// transports returns each way to make a call, by name. A stream names the tenant in each call.
func (m *matrix) transports(
	conn, unnamed *client.Conn,
) (all map[string]transport, closeStream func()) {
	unary := func(options ...connect.ClientOption) transport {
		return func(procedure string, request proto.Message) string {
			initialize := connect.WithResponseInitializer(func(_ connect.Spec, response any) error {
				message, _ := response.(*dynamicpb.Message)
				*message = *dynamicpb.NewMessage(m.rules[procedure].Method.Output())
				return nil
			})
			c := connect.NewClient[dynamicpb.Message, dynamicpb.Message](
				conn.HTTP, conn.URL+procedure, initialize, connect.WithClientOptions(options...))
			message, _ := request.(*dynamicpb.Message)
			resp, err := c.CallUnary(m.t.Context(), connect.NewRequest(message))
			if err != nil {
				return fmt.Sprint(err, rejection.From(err))
			}
			return fmt.Sprint(resp.Msg, resp.Header(), resp.Trailer())
		}
	}
	stream := must(rpc.NewStreamServiceClient(unnamed.HTTP, unnamed.URL).Call(m.t.Context()))
	ask := func(call *pb.CallRequest) *pb.CallResponse {
		if err := stream.Send(call); err != nil {
			m.t.Fatal(err)
		}
		return must(stream.Receive())
	}
	carried, id := ask(&pb.CallRequest{}).GetTerms().GetProcedures(), uint64(0)
	all = map[string]transport{
		"Connect": unary(), "JSON": unary(connect.WithProtoJSON()),
		"gRPC": unary(connect.WithGRPC()),
		"a stream": func(procedure string, request proto.Message) string {
			if !slices.Contains(carried, procedure) {
				return ""
			}
			id++
			return string(must(proto.Marshal(ask(&pb.CallRequest{
				Id: id, Procedure: procedure, Tenant: "acme", Body: must(proto.Marshal(request)),
			}))))
		},
	}
	return all, func() { _, _ = stream.CloseRequest(), stream.CloseResponse() }
}
