package problem

import (
	"testing"

	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestMoreWorkersAreNotSimulatedBesideASlowOperation(t *testing.T) {
	slow := Of(OperationHangs, Note, &pb.ProblemSubject{Cell: "a"})
	o := &pb.GetOverviewResponse{Conditions: []*pb.Problem{slow}}

	if HasMitigations(o, "a", cause.TooFewWorkers) {
		t.Error("the slow operation's cell has mitigations")
	}
	if !HasMitigations(o, "b", cause.TooFewWorkers) || !HasMitigations(o, "a", cause.Neighbour) {
		t.Error("another cell, or another tenant's flood, has no mitigations")
	}
}
