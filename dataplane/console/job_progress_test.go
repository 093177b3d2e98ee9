package console

import (
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestWaitingJobShowsItsProgress(t *testing.T) {
	j := &pb.Job{
		Id: "job_01a2bccc-8564-710d-b948-1f112098a2f9", Operation: "export",
		State: pb.JobState_JOB_STATE_DELAYED, Progress: &pb.Progress{Fraction: 0.6},
	}
	why := &pb.ExplainJobResponse{Reason: pb.WaitReason_WAIT_REASON_BACKOFF}

	if got, want := jobSummary(j, why, 0).Headline, "60 % done"; !strings.Contains(got, want) {
		t.Errorf("the headline is %q, want it to contain %q", got, want)
	}
}
