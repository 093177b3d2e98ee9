package sim_test

import (
	"fmt"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/sim"
)

// Each cell of the published table has the quiet tenants' p95 wait, and how much longer the floods
// take than under round robin.
func TestPublishedComparisonWithCaps(t *testing.T) {
	const path = "../../docs/start/comparison.md"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{
		"caps-one-flood", "caps-two-floods", "caps-four-floods", "caps-busier-neighbors",
	} {
		s := builtin(t, name)
		baseline := floodSeconds(simulate(t, s, sim.PolicyRR))

		cells := []string{"`" + name + "`"}
		for _, policy := range []string{"capped-rr:3", "capped-rr:7", "capped-rr:14", "fairlead"} {
			run := simulate(t, s, policy)
			wait := rank(cohortValues(run, "quiet", (*sim.Record).Wait), 0.95)
			price := int(math.Round(100 * (floodSeconds(run)/baseline - 1)))
			cells = append(cells, fmt.Sprintf("%g s; %d%%", publishedSeconds(wait), price))
		}

		row := "| " + strings.Join(cells, " | ") + " |"
		t.Log(row)
		if !strings.Contains(string(page), row) {
			t.Errorf("%s lacks the row above", path)
		}
	}
}

// floodSeconds returns the time from the first arrival of the cohort "flood" to its last completion.
func floodSeconds(run *sim.Run) float64 {
	arrivals := cohortValues(run, "flood", func(r *sim.Record) time.Duration { return r.Job.Arrival })
	return (last(cohortValues(run, "flood", end)) - arrivals[0]).Seconds()
}

// publishedSeconds rounds a wait to whole seconds, or to tenths if it is under a second.
func publishedSeconds(wait time.Duration) float64 {
	if wait < time.Second {
		return wait.Round(time.Second / 10).Seconds()
	}
	return wait.Round(time.Second).Seconds()
}
