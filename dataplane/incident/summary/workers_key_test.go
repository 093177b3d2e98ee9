package summary

import (
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// The control plane sees that workers with another API key are running, but not which operations
// they offer.
func TestARejectedWorkersKeyStaysWhileAnOperationHasNoWorker(t *testing.T) {
	withKey := func(s situation) *pb.GetOverviewResponse {
		key := problem.Of(problem.RejectedKeys, problem.Note, &pb.ProblemSubject{StopsWorkers: true})
		key.Summary, key.Command = "API key reports was revoked.", "fairlead key create --scope work"
		return Overview(noon, []*pb.GetSituationResponse{s.GetSituationResponse},
			&pb.Health{Problems: []*pb.Problem{key}})
	}

	all := withKey(sharingCell("a").problem(problem.NoWorker, problem.Warning, "report")).Conditions
	if len(all) != 2 || all[0].Kind != problem.RejectedKeys || all[0].Severity != problem.Warning ||
		strings.Contains(all[1].Advice, "misspell") {
		t.Errorf("without a worker, the conditions are %v", all)
	}

	if o := withKey(sharingCell("a")); len(o.Conditions)+len(o.Health.Problems) > 0 {
		t.Errorf("after a rotation, the overview has %v and %v", o.Conditions, o.Health)
	}
}

func TestAMisspellingRevivesNoRotatedKey(t *testing.T) {
	s := sharingCell("a").problem(problem.NoWorker, problem.Warning, "mial")
	s.Health.Problems[0].Subjects[0].UnknownOperation = true
	key := problem.Of(problem.RejectedKeys, problem.Note, &pb.ProblemSubject{StopsWorkers: true})

	all := Overview(noon, []*pb.GetSituationResponse{s.GetSituationResponse},
		&pb.Health{Problems: []*pb.Problem{key}}).Conditions
	if len(all) != 1 || !strings.Contains(all[0].Advice, "misspell") {
		t.Errorf("the conditions are %v", all)
	}
}
