package incidentview

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/dataplane/incident/summary"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestTheNextCommandFollowsItsProblem(t *testing.T) {
	got := Style{}.Health(&pb.GetOverviewResponse{
		Verdict:    &pb.Verdict{State: summary.Late, Notes: []string{"Note."}},
		Conditions: []*pb.Problem{{Summary: "Headline.", Command: "fairlead incident"}},
	})
	if !strings.Contains(got, "Headline.\n  Next: fairlead incident\nNote.") {
		t.Error(got)
	}
}

func TestKindsOfWorkerFollowTheWorkers(t *testing.T) {
	got := Style{Width: 80}.Health(&pb.GetOverviewResponse{Workers: &pb.WorkerSummary{
		Summary: "Workers.", KindsOmitted: 1, Kinds: []*pb.WorkerKind{
			{Name: "mail", Workers: 2, Slots: 16, Used: 3},
			{Name: "report\x1b[2J", Workers: 1, Slots: 4, Used: 3, Held: 1, Waiting: 1200},
		},
	}})

	const want = "Workers. OPERATIONS SLOTS IN USE HELD WAITING WORKERS mail 3 of 16 0 0 2 report"
	words := strings.Join(strings.Fields(got), " ")
	if !strings.Contains(words, want) || strings.Contains(got, "\x1b") ||
		!strings.HasSuffix(words, "3 of 4 1 1,200 1 1 more kind of worker is not shown.") {
		t.Error(got)
	}
}
