package controlserver

import (
	"math"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestCellOfAnEarlierReleaseStillClaimsWorkers(t *testing.T) {
	u := usageOf(&pb.WorkerDemand{
		Weight: 5, BacklogWeight: 2,
		Operations: []*pb.OperationDemand{{Operation: "email", SlotsNeeded: 6, SlotsBacklog: 100}},
	}, 8)
	steady, flood := u.Work[0], u.Work[1]
	got := [...]float64{
		math.Round(steady.Reserved), math.Round(u.ReservedIdle), flood.Shared,
		math.Round(flood.Weight),
	}
	if want := [...]float64{6, 2, 100, 2}; got != want {
		t.Errorf("used and idle reservations, backlog and weight = %v, want %v", got, want)
	}
}
