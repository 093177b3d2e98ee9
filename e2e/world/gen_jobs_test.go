package world

import (
	"fmt"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// padding makes payloads and results large enough to reach the tiny limits.
var padding = strings.Repeat(".", 300)

// storedPayload is large enough to stay on disk.
var storedPayload = `"` + strings.Repeat(padding, 4) + `"`

func jobGenerators() []*generator {
	return []*generator{
		script[*pb.SubmitRequest](always, 70, submit),
		request(always, 25, func(s *step) *pb.SubmitBatchRequest {
			req := &pb.SubmitBatchRequest{}
			for range 1 + s.IntN(6) {
				req.Jobs = append(req.Jobs, s.job())
			}
			return req
		}),
		script[*pb.CallRequest](always, 3, func(s *step) {
			s.withKey(s.keys.application).try(&pb.CallRequest{}, &pb.CallRequest{
				Id: 1, Procedure: rpc.JobServiceSubmitProcedure, Tenant: s.tenant,
				Body: must(proto.Marshal(&pb.SubmitRequest{Job: s.job()})),
			})
		}),
		request(always, 10, func(s *step) *pb.CancelJobRequest {
			return &pb.CancelJobRequest{JobId: s.jobID()}
		}),
		request(always, 10, func(s *step) *pb.RetryJobRequest {
			return &pb.RetryJobRequest{JobId: s.jobID()}
		}),
		request(always, 3, func(s *step) *pb.GetJobRequest {
			return &pb.GetJobRequest{JobId: s.jobID(), IncludeLogs: s.number%4 != 0}
		}),
		request(always, 8, func(s *step) *pb.ExplainJobRequest {
			return &pb.ExplainJobRequest{JobId: s.jobID()}
		}),
		request(always, 2, func(s *step) *pb.WaitJobRequest {
			return &pb.WaitJobRequest{JobId: s.jobID(), Timeout: s.seconds(3)}
		}),
		request(always, 3, func(s *step) *pb.WaitJobsRequest {
			return &pb.WaitJobsRequest{
				JobIds: []string{s.jobID(), s.jobID(), s.jobID()}, Timeout: s.seconds(3),
			}
		}),
		request(always, 3, func(s *step) *pb.ListJobsRequest {
			return &pb.ListJobsRequest{PageSize: pick[int32](s, 2, 100), Whole: s.chance(50)}
		}),
		request(always, 1, func(s *step) *pb.CountJobsRequest {
			return &pb.CountJobsRequest{Filter: s.filter()}
		}),
	}
}

// submit submits a job. Like an SDK, it repeats the call if that is safe and the outcome unknown.
func submit(s *step) {
	req := &pb.SubmitRequest{Job: s.job()}
	for range 3 {
		_, err := s.call(req)
		if connect.CodeOf(err) != connect.CodeUnavailable ||
			req.GetJob().GetIdempotencyKey() == "" {
			return
		}
		pause(s.alive, 500*time.Millisecond)
	}
}

// job returns a job that may use any feature of the seed.
func (s *step) job() *pb.JobSpec {
	if s.chance(15) { // the same job again and again, so that its key is a duplicate
		key := fmt.Sprint("shared-", s.IntN(2))
		return &pb.JobSpec{Operation: s.defaultOperation(), Class: s.class(), IdempotencyKey: key}
	}
	j := s.plainJob()
	if s.chance(60) {
		j.IdempotencyKey = fmt.Sprintf("key-%d-%d", s.number, s.IntN(1000))
	}
	if s.chance(15) {
		j.Delay = s.seconds(20)
	}
	if s.chance(8) {
		j.DeadlineAfter = durationpb.New(j.GetDelay().AsDuration() + s.seconds(10).AsDuration())
	}
	if s.sometimes(batches, 15) {
		j.BatchId = s.batchID(j.GetClass())
	}
	after := &pb.After{JobIds: []string{s.jobID()}, RunOnFailure: s.chance(50)}
	// A webhook to a receiver that is down would outlast the run.
	if first, _ := s.model.job(after.GetJobIds()[0]); s.sometimes(batches, 10) && !first.webhook {
		j.After = after
	}
	if s.sometimes(webhooks, 20) {
		j.Callback = s.webhook()
	}
	s.addOrdering(j)
	return j
}

// plainJob returns a job that is also valid in a schedule and as a batch's follow-up.
func (s *step) plainJob() *pb.JobSpec {
	j := &pb.JobSpec{
		Operation: s.defaultOperation(), Class: s.class(), Priority: pick[int32](s, 0, 0, 5, -5),
		Payload:     &pb.Payload{Body: &pb.Payload_Json{Json: `"` + padding + `"`}},
		Preemptible: s.chance(20),
		Labels:      map[string]string{behaviorLabel: pick(s, behaviors...)},
		Retry: &pb.RetryPolicy{
			AttemptsMax: 2, DelayMin: durationpb.New(time.Second),
			DelayMax: durationpb.New(2 * time.Second),
		},
	}
	if j.GetPriority() > 0 {
		j.Payload.Body = &pb.Payload_Json{Json: storedPayload}
	}
	switch {
	case s.sometimes(typos, 6):
		j.Operation = misspelledOperation
	case s.sometimes(budgets, 45):
		j.Operation = pick(s, heldBudget, heldBudget, rateBudget)
		if j.GetOperation() == heldBudget {
			j.Labels[behaviorLabel] = runsLong
		}
	}
	if s.chance(15) {
		j.ConcurrencyKeys = []*pb.ConcurrencyKey{{Key: "printer", Max: 1}}
	}
	if s.chance(10) {
		j.Retention = durationpb.New(time.Minute)
	}
	return j
}

// defaultOperation returns the operation that most jobs of the tenant have.
func (c client) defaultOperation() string {
	if c.tenant == ownWorkersTenant && c.has(ownWorkers) {
		return privateOperation
	}
	return plainOperation
}

// webhookAuthorization must appear in no response.
const webhookAuthorization = "Bearer open-sesame"

func (s *step) webhook() *pb.Callback {
	return &pb.Callback{
		Url: "http://receiver.test/" + pick(s, "up", "up", "down"), Secret: "0123456789abcdef",
		SecondSecret:  pick(s, "", "fedcba9876543210"),
		Authorization: pick(s, "", webhookAuthorization),
	}
}

func (s *step) filter() *pb.JobFilter {
	return pick(s,
		&pb.JobFilter{Class: s.class()},
		&pb.JobFilter{Operation: plainOperation},
		&pb.JobFilter{Labels: map[string]string{behaviorLabel: pick(s, behaviors...)}},
	)
}

func bulkGenerators() []*generator {
	id := func(s *step) string { return pick(s, "cleanup", "replay") }
	return []*generator{
		request(bulk, 2, func(s *step) *pb.CancelJobsRequest {
			return &pb.CancelJobsRequest{Filter: s.filter()}
		}),
		request(bulk, 3, func(s *step) *pb.RetryJobsRequest {
			return &pb.RetryJobsRequest{Filter: s.filter()}
		}),
		request(bulk, 8, func(s *step) *pb.StartBulkRequest {
			spec := &pb.BulkSpec{
				Action: pb.BulkAction(1 + s.IntN(4)), Filter: s.filter(),
				Rate: pick[int64](s, 0, 1),
			}
			if spec.GetAction() == pb.BulkAction_BULK_ACTION_PRIORITIZE {
				spec.Priority = 9
			}
			return &pb.StartBulkRequest{Id: id(s), Spec: spec}
		}),
		request(bulk, 2, func(s *step) *pb.StopBulkRequest {
			return &pb.StopBulkRequest{Id: id(s)}
		}),
		request(bulk, 2, func(s *step) *pb.GetBulkRequest { return &pb.GetBulkRequest{Id: id(s)} }),
		fixed(bulk, &pb.ListBulksRequest{}),
		fixed(always, &pb.GroupFailuresRequest{}),
	}
}

// batchID picks a batch. Each name belongs to one class.
func (s *step) batchID(class pb.Class) string { return fmt.Sprint("nightly-", int32(class)) }

func batchGenerators() []*generator {
	return []*generator{
		request(batches, 12, func(s *step) *pb.CreateBatchRequest {
			req := &pb.CreateBatchRequest{Class: s.class()}
			req.BatchId = s.batchID(req.GetClass())
			if s.sometimes(webhooks, 30) {
				req.Callback = s.webhook()
			}
			return req
		}),
		request(batches, 6, func(s *step) *pb.CloseBatchRequest {
			next := s.plainJob()
			id := s.batchID(next.GetClass())
			return pick(s,
				&pb.CloseBatchRequest{BatchId: id},
				&pb.CloseBatchRequest{BatchId: id, Then: next},
				&pb.CloseBatchRequest{BatchId: id, OnSuccess: next, OnFailure: next},
			)
		}),
		request(batches, 3, func(s *step) *pb.CancelBatchRequest {
			return &pb.CancelBatchRequest{BatchId: s.batchID(s.class()), DryRun: s.chance(10)}
		}),
		script[*pb.DeleteBatchRequest](batches, 8, runBatch),
		request(batches, 2, func(s *step) *pb.GetBatchRequest {
			return &pb.GetBatchRequest{BatchId: s.batchID(s.class())}
		}),
		request(batches, 2, func(s *step) *pb.WaitBatchRequest {
			return &pb.WaitBatchRequest{BatchId: s.batchID(s.class()), Timeout: s.seconds(3)}
		}),
		fixed(batches, &pb.ListBatchesRequest{}),
	}
}

const scheduleID = "reminder"

func (s *step) schedule() *pb.ScheduleSpec {
	return &pb.ScheduleSpec{
		Cron: pick(s, "@every 5s", "@every 9s", "* * * * *"), Job: s.plainJob(),
		Overlap: pb.Overlap(s.IntN(5)), CatchUp: pb.CatchUp(s.IntN(4)),
		Spread: pick(s, nil, s.seconds(3)),
	}
}

func scheduleGenerators() []*generator {
	return []*generator{
		request(schedules, 10, func(s *step) *pb.CreateScheduleRequest {
			return &pb.CreateScheduleRequest{
				Id: scheduleID, Spec: s.schedule(), DryRun: s.chance(10),
				UpdateExisting: s.chance(40),
			}
		}),
		request(schedules, 3, func(s *step) *pb.UpdateScheduleRequest {
			return &pb.UpdateScheduleRequest{Id: scheduleID, Spec: s.schedule()}
		}),
		request(schedules, 2, func(s *step) *pb.RunScheduleRequest {
			return &pb.RunScheduleRequest{
				Id: scheduleID, RequestId: fmt.Sprint(s.number), Force: s.chance(50),
			}
		}),
		request(schedules, 2, func(s *step) *pb.BackfillScheduleRequest {
			return &pb.BackfillScheduleRequest{
				Id: scheduleID, StartTime: timestamppb.New(time.Now().Add(-20 * time.Second)),
				EndTime: timestamppb.Now(), Again: s.chance(50), RequestId: fmt.Sprint(s.number),
			}
		}),
		fixed(schedules, &pb.PauseScheduleRequest{Id: scheduleID}),
		fixed(schedules, &pb.ResumeScheduleRequest{Id: scheduleID}),
		fixed(schedules, &pb.DeleteScheduleRequest{Id: scheduleID}),
		fixed(schedules, &pb.GetScheduleRequest{Id: scheduleID}),
		fixed(schedules, &pb.ListSchedulesRequest{}),
	}
}
