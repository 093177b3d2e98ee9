package summary

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestAdviceNamesOnlyACellWithABacklog(t *testing.T) {
	for _, waiting := range []int64{0, 7} {
		v := Overview(began.Time(), []*pb.GetSituationResponse{{
			Health: &pb.Health{}, Incidents: []*pb.Incident{overload()},
			Cell: &pb.CellOverview{Cell: "cell-a", State: Late, Waiting: waiting},
		}}, nil).Verdict

		if strings.Contains(v.Lead, "cell-a") != (waiting > 0) {
			t.Errorf("with %d waiting jobs: %s", waiting, v.Lead)
		}
	}
}

// A backlog also vanishes when its jobs expire, and a crash loop has pauses.
func TestAdviceDoesNotDismissMissingWorkers(t *testing.T) {
	for _, name := range []string{"no_worker", "workers_lost", "too_few_workers"} {
		got := advice(&pb.Incident{Cell: "cell-a", Cause: name}, true)
		if strings.Contains(got, "no action") || !strings.Contains(got, "workers") {
			t.Errorf("%s: %q", name, got)
		}
	}

	var between cause.Account
	between.Cause, between.Facts.Ended = cause.Fault, true
	if got := between.Mitigation("cell-a"); !strings.Contains(got, "crashes") {
		t.Errorf("between two crashes: %q", got)
	}
}

func TestAPastSlowdownNeedsNoLimit(t *testing.T) {
	x := &pb.Incident{EndTime: stamp(began), Delay: &pb.DelayAccount{Reason: "slow_operation"}}
	if got := advice(x, false); !strings.Contains(got, "is over") {
		t.Errorf("the advice is %q", got)
	}
}
