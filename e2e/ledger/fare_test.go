package ledger

import (
	"reflect"
	"testing"
	"time"
)

// fareOfJob returns the fare of a tenant with one job, on a machine that stalled at first.
func fareOfJob(j Job) Fare {
	j.Tenant = "acme"
	return Fares(&History{
		Tenants:      map[string]*Tenant{"acme": {Name: "acme"}},
		Jobs:         map[string]*Job{"job": &j},
		Disturbances: []Disturbance{{Span: Span{0, 2*time.Second - 1}}},
	})[0]
}

func TestFareCountsWhatATenantLost(t *testing.T) {
	returned, fatal := Run{Ending: Returned, Result: "r"}, Run{Ending: Fatal}
	ran := func(r Run, last View) Job {
		return Job{
			Submissions: []Submission{{Effect: Applied, ID: "id"}},
			Runs:        []Run{r},
			Views:       []View{last},
		}
	}
	brief := ran(returned, View{State: Missing})
	brief.Retention = time.Second
	refused := Job{Submissions: []Submission{{Effect: NotApplied}}}

	type losses struct{ rejected, results, failures int }
	for name, test := range map[string]struct {
		job  Job
		want losses
	}{
		"never submitted":   {Job{}, losses{}},
		"rejected":          {refused, losses{rejected: 1}},
		"kept result":       {ran(returned, View{State: Succeeded, Result: "r"}), losses{}},
		"dropped result":    {ran(returned, View{State: Succeeded}), losses{results: 1}},
		"forgotten result":  {ran(returned, View{State: Missing}), losses{results: 1}},
		"short retention":   {brief, losses{}},
		"kept failure":      {ran(fatal, View{State: Failed, Payload: "p"}), losses{}},
		"dropped failure":   {ran(fatal, View{State: Failed}), losses{failures: 1}},
		"forgotten failure": {ran(fatal, View{State: Missing}), losses{failures: 1}},
	} {
		f := fareOfJob(test.job)
		got := losses{f.Rejected.Total(), f.EvictedResults.Total(), f.EvictedFailures.Total()}
		if got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}

func TestFareCountsWaitsOnABusyMachine(t *testing.T) {
	f := fareOfJob(Job{
		Submissions: []Submission{{Effect: Applied, ID: "id"}},
		Runs:        []Run{{Span: Span{5 * time.Second, 6 * time.Second}}},
	})
	if want := (Waits{3 * time.Second}); !reflect.DeepEqual(f.Waits, want) {
		t.Errorf("got %v, want %v", f.Waits, want)
	}
}
