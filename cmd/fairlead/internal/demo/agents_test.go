package demo

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
)

func TestTokenUse(t *testing.T) {
	began := time.Unix(1000, 0)
	run := func(from, to time.Duration) traffic.Job {
		return traffic.Job{
			ID: "id", Succeeded: true, Submitted: began, Start: began.Add(from), End: began.Add(to),
		}
	}
	r := &comparisonReport{
		workload: &workload{tokenLimit: 100, jobs: []job{
			{tenant: bulkTenant, order: order{Tokens: 1500}},
			{tenant: 1, order: order{Tokens: 100}},
		}},
		results: map[string]result{policyFIFO: {jobs: traffic.Jobs{
			run(0, 10*time.Second), run(19*time.Second, 20*time.Second),
		}}},
	}
	want := tokenUse{Bulk: 1500, Quiet: 100, LimitPerSecond: 100, MeanPercent: 80, PeakPercent: 150}
	if got := *r.tokenUse(policyFIFO); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	r.results[policyFairlead] = r.results[policyFIFO]
	for limit, want := range map[int64]string{
		100: "exceeded the limit by 50%", 150: "stayed within",
	} {
		r.workload.tokenLimit = limit
		if got := r.summary(); !strings.Contains(got, want) {
			t.Errorf("the summary lacks %q: %s", want, got)
		}
	}
}
