package laneservice

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

func TestWhichJobsCount(t *testing.T) {
	success := engine.OutcomeFact{Kind: engine.OutcomeSuccess}
	failure := engine.OutcomeFact{Kind: engine.OutcomeFailure}

	for name, c := range map[string]struct {
		outcome   engine.OutcomeFact
		retries   int32
		started   time.Duration // after the switch
		operation cell.Operation
		want      jobCount
	}{
		"a success":          {outcome: success, want: jobCount{succeeded: 1}},
		"a successful retry": {outcome: success, retries: 1, want: jobCount{succeeded: 1}},
		"a failure":          {outcome: failure, want: jobCount{failed: 1}},
		"a failed retry":     {outcome: failure, retries: 1},
		"the source's job":   {outcome: success, started: -time.Second},
		"a webhook":          {outcome: success, operation: engine.CallbackOperation},
		"a release":          {outcome: engine.OutcomeFact{Kind: engine.OutcomeRelease}},
		"throttled":          {outcome: engine.OutcomeFact{Kind: failure.Kind, Throttled: true}},
		"retried by its framework": {
			outcome: engine.OutcomeFact{Kind: success.Kind, Error: "broken"}, want: jobCount{failed: 1},
		},
	} {
		lane, h, opened := trackedLane("acme"), health{}, cell.Instant(time.Hour)
		h.follow(lane, opened, opened)
		job := &engine.Job{
			Spec:     (&engine.Spec{Operation: c.operation}).Kept(),
			Progress: &engine.Progress{Attempt: 1 + c.retries, LeasedAt: opened.Add(c.started)},
		}
		h[lane.ID].countJob(opened.Add(time.Second), job, &c.outcome)

		// The job passes through both windows, and stays in the totals.
		for age := range healthWindows + 1 {
			got := h[lane.ID].reportJobs(opened.Add(time.Duration(age+1) * HealthWindow))
			if !proto.Equal(got.GetTotal(), c.want.message()) || got.GetFailureStreak() != c.want.failed {
				t.Errorf("%s: got %v, want a total of %+v", name, got, c.want)
			}

			var want [healthWindows + 1]jobCount
			if !c.outcome.RetriedByFramework() {
				want[age] = c.want
			}
			for i, w := range got.GetWindows() {
				if !proto.Equal(w, want[i].message()) {
					t.Errorf("%s, %d windows later: window %d is %v", name, age, i, w)
				}
			}
		}
	}
}
