package bulkservice

import (
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestZeroInAFilterIsRejected(t *testing.T) {
	zero, epoch := &durationpb.Duration{}, &timestamppb.Timestamp{}
	for _, m := range []filterMessage{
		&pb.JobFilter{NewerThan: zero},
		&pb.ListJobsRequest{NewerThan: zero},
		&pb.JobFilter{SubmittedBefore: epoch},
		&pb.JobFilter{EndedBefore: epoch},
		&pb.JobFilter{JobIds: []string{""}},
		&pb.JobFilter{States: []pb.JobState{pb.JobState_JOB_STATE_UNSPECIFIED}},
	} {
		if _, err := filterOf(m); err == nil {
			t.Errorf("%T %v was accepted", m, m)
		}
	}
}

func TestStoredOperationWithAZeroAgeContinues(t *testing.T) {
	spec := &pb.BulkSpec{
		Action: pb.BulkAction_BULK_ACTION_CANCEL,
		Filter: &pb.JobFilter{Operation: "mail", NewerThan: &durationpb.Duration{}},
	}
	if _, f, err := storedPlan(spec); err != nil || f.operation != "mail" {
		t.Errorf("the stored operation has the filter %+v: %v", f, err)
	}
	if _, _, err := bulkPlan(spec); err == nil {
		t.Error("a new operation was accepted")
	}
}
