package console

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestTimelineSeparatesTheTimeSpentFinished(t *testing.T) {
	at := func(second int64) *timestamppb.Timestamp {
		return &timestamppb.Timestamp{Seconds: 1e9 + second}
	}
	seconds := func(n int64) *durationpb.Duration { return &durationpb.Duration{Seconds: n} }
	attempts := []*pb.Attempt{
		{Number: 1, Worker: "w", StartTime: at(0), Duration: seconds(2)},
		{Number: 2, Worker: "w", StartTime: at(10), Duration: seconds(2)},
	}
	const first, second = "Attempt 1 on w", "Attempt 2 on w"

	for name, test := range map[string]struct {
		job  *pb.Job
		want []string
	}{
		"running again": {&pb.Job{
			State: pb.JobState_JOB_STATE_LEASED, Attempt: 3, LeaseTime: at(55),
			RetryTime: at(50), FinishedDuration: seconds(38),
		}, []string{first, stageBetween, second, stageFinished, stageWaiting, "Attempt 3 on w"}},
		"cancelled in its backoff": {&pb.Job{
			State: pb.JobState_JOB_STATE_READY, Attempt: 2, LeaseTime: at(10),
			RetryTime: at(50), FinishedDuration: seconds(20),
		}, []string{first, stageBetween, second, stageBackoff, stageFinished, stageWaiting}},
		"retried twice": {&pb.Job{
			State: pb.JobState_JOB_STATE_READY, Attempt: 2, LeaseTime: at(10),
			RetryTime: at(50), FinishedDuration: seconds(45),
		}, []string{first, stageUnsure, second, stageFinished, stageWaiting}},
		"in backoff": {&pb.Job{
			State: pb.JobState_JOB_STATE_DELAYED, Attempt: 2, LeaseTime: at(10), NotBefore: at(500),
		}, []string{first, stageBackoff, second + ", and the backoff after it"}},
	} {
		j := test.job
		j.CreateTime, j.Attempts, j.Worker = at(0), attempts, "w"

		var got []string
		for _, s := range life(at(60).AsTime(), j, 0, 0) {
			got = append(got, s.What)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
