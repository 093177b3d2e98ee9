package demo

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
)

// sampleReport returns a report in which one bulk job starts per second, the quiet jobs wait for
// the policy's time, and the first jobs are lost.
func sampleReport(waits map[string]time.Duration, lost int) *comparisonReport {
	c := Config{BulkJobs: 10, QuietTenants: 2, Service: time.Second, Slots: 1, Seed: 1}
	r := &comparisonReport{workload: plan(c), results: map[string]result{}}
	zero := time.Unix(1_000_000, 0)
	for _, p := range policies() {
		var jobs traffic.Jobs
		for n, j := range r.workload.jobs {
			o := traffic.Job{Tenant: j.tenant, ID: "id", Submitted: zero.Add(j.at)}
			start := zero.Add(time.Duration(n) * time.Second)
			if j.tenant != bulkTenant {
				start = o.Submitted.Add(waits[p])
			}
			if n >= lost {
				o.Succeeded, o.Start, o.End = true, start, start.Add(time.Second)
			}
			jobs = append(jobs, o)
		}
		r.results[p] = result{jobs, zero.Add(time.Minute)}
	}
	return r
}

func TestFiguresAndSummary(t *testing.T) {
	r := sampleReport(map[string]time.Duration{
		policyFIFO: 4900 * time.Millisecond, policyFairlead: 200 * time.Millisecond,
	}, 0)
	if n := r.Jobs(); n != (traffic.Counts{Accepted: 36, Completed: 36}) {
		t.Errorf("jobs %+v", n)
	}
	f := r.figures(policyFairlead)
	const wait = traffic.Millis(200 * time.Millisecond)
	if f.Quiet != (traffic.Waits{P50: wait, P95: wait, Max: wait}) ||
		time.Duration(f.BulkFinished) != 10*time.Second {
		t.Errorf("figures %+v", f)
	}
	for _, want := range []string{
		"at most 200 ms with Fairlead", "4.90 s with FIFO", "24 times less",
		"the bulk tenant finished at the same time", "All 36 accepted",
	} {
		if !strings.Contains(r.summary(), want) {
			t.Errorf("%q lacks %q", r.summary(), want)
		}
	}
	lost := sampleReport(nil, 2)
	if lost.Jobs().Lost != 4 || lost.figures(policyFIFO).lost != 2 ||
		!strings.Contains(lost.summary(), "4 were lost") {
		t.Errorf("lost jobs: %+v, %q", lost.Jobs(), lost.summary())
	}
}

// Sentences wrap to the terminal's width, and the table fits in 40 columns.
func TestTextFitsAnyWidth(t *testing.T) {
	r := sampleReport(map[string]time.Duration{
		policyFIFO: 4900 * time.Millisecond, policyFairlead: 200 * time.Millisecond,
	}, 0)
	text, _, _ := strings.Cut(r.Text(40), "\nNext:")
	for line := range strings.Lines(text) {
		if len(strings.TrimRight(line, "\n")) > 40 {
			t.Errorf("%q is wider than 40 columns", line)
		}
	}
}

func TestJSONIsNumbers(t *testing.T) {
	b, err := sampleReport(nil, 0).MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	var got map[string]any
	if err := json.Unmarshal(b, &got); err != nil {
		t.Fatal(err)
	}
	if len(got) != 2 || got["jobs"] == nil || got["policies"] == nil {
		t.Errorf("the object is %s", b)
	}
}

func TestErrorGroups(t *testing.T) {
	r := sampleReport(nil, 0)
	for n := range r.results[policyFIFO].jobs {
		if o := &r.results[policyFIFO].jobs[n]; n%3 != 0 {
			o.Succeeded, o.Failed, o.Output = false, true, fmt.Sprintf("error %d", n%3)
		}
	}
	got := r.errorGroups(policyFIFO)
	if len(got) != 2 || got[0].Count < got[1].Count || got[0].Text != "error 1" {
		t.Errorf("groups %+v", got)
	}
	if n := r.Jobs(); n.Failed != got[0].Count+got[1].Count || n.Completed+n.Failed != n.Accepted {
		t.Errorf("jobs %+v", n)
	}
}

func TestWaitsIncludeJobsThatNeverStarted(t *testing.T) {
	began := time.Unix(1000, 0)
	r := &comparisonReport{
		workload: &workload{jobs: []job{{tenant: 1}, {tenant: 1}}},
		results: map[string]result{
			policyFIFO: {end: began.Add(10 * time.Second), jobs: traffic.Jobs{
				{
					Tenant: 1, ID: "a", Succeeded: true, Submitted: began, Start: began,
					End: began.Add(time.Second),
				},
				{Tenant: 1, ID: "b", Submitted: began},
			}},
		},
	}
	f := r.figures(policyFIFO)
	if time.Duration(f.Quiet.Max) != 10*time.Second || f.Throughput != 0.1 {
		t.Errorf("the figures are %+v", f)
	}
}
