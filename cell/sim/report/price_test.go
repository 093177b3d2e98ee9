package report_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/sim"
	"github.com/fairlead/fairlead/cell/sim/report"
)

// Twelve jobs of 10 s take three rounds on four slots, and four rounds under a cap of three.
func TestPriceDoesNotDependOnWhenTheFloodBegins(t *testing.T) {
	const form = `
workers: [{slots: 4}]
cohorts:
  - {name: quiet, arrivals: [{at: [5s, %s]}], service: 1ms}
  - {name: acme, arrivals: [{at: %s, jobs: 12}], service: 10s}
`
	for _, delay := range []time.Duration{0, time.Minute, time.Hour} {
		begins := 5*time.Second + delay
		text := fmt.Appendf(nil, form, begins+time.Second, begins)
		s, err := sim.LoadSeeded("late.yaml", text, nil, nil)
		if err != nil {
			t.Fatal(err)
		}

		var runs []*report.Summary
		for _, policy := range []string{"fifo", "capped-rr:3", "capped-rr:1"} {
			runs = append(runs, report.Summarise(simulated(t, s, policy)))
		}
		got := strings.Join(strings.Fields(report.New(runs, report.Options{}).Table()), " ")

		wanted := []string{"acme takes 33.3 % longer, 40.0 s instead of 30.0 s"}
		if delay <= time.Minute { // after an idle hour, no policy stands out as wasteful
			wanted = append(wanted, "unused, and acme takes 120.0 s")
		}
		for _, want := range wanted {
			if !strings.Contains(got, want) {
				t.Errorf("with a delay of %v, the report lacks %q:\n%s", delay, want, got)
			}
		}
		if explained := strings.Contains(got, "DONE AFTER also"); explained != (delay > 0) {
			t.Errorf("with a delay of %v, the note on the table is wrong:\n%s", delay, got)
		}
		if got, want := runs[1].All.Finished, delay+40*time.Second; got != want {
			t.Errorf("the run finishes after %v, want %v", got, want)
		}
	}
}
