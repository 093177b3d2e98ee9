package incidentview

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/dataplane/incident/summary"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestTheNextCommandFollowsItsProblem(t *testing.T) {
	got := Style{}.Health(&pb.GetOverviewResponse{
		Verdict: &pb.Verdict{State: summary.Late, Notes: []string{"Note."}},
		Health:  &pb.Health{Problems: []*pb.Problem{{Summary: "Headline.", Command: "fairlead incident"}}},
	})
	if !strings.Contains(got, "Headline.\n  Next: fairlead incident\nNote.") {
		t.Error(got)
	}
}
