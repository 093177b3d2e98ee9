package console

import (
	"net/url"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestAFinishedRetryCountsStrandedJobs(t *testing.T) {
	api := &fakeAPI{}
	api.answer("GetBulk", &pb.GetBulkResponse{Bulk: &pb.Bulk{
		Id: "b", Spec: &pb.BulkSpec{Action: pb.BulkAction_BULK_ACTION_RETRY},
		State: pb.BulkState_BULK_STATE_DONE, EndTime: timestamppb.Now(),
	}})
	api.answer("CountJobs", &pb.CountJobsResponse{Jobs: 3})

	const want = "3 jobs stay cancelled. To finish that work, run: " +
		"fairlead job retry --all --stranded --tenant acme"
	if got := textOf(t, api, "bulk?tenant=acme&id=b"); !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
}

func TestACustomersNoteOfStrandedJobsHasNoCommand(t *testing.T) {
	api := &fakeAPI{}
	api.answer("CountJobs", &pb.CountJobsResponse{Jobs: 3})

	v := newVisit(api.caller("acme", "read", "submit"), &url.URL{})
	got, err := jobAction{Name: "retry"}.changeOne(t.Context(), v, "acme", "job_1")
	if err != nil || !strings.HasSuffix(got, "3 jobs stay cancelled.") {
		t.Errorf("got %q, %v", got, err)
	}
}
