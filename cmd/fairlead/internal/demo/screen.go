package demo

import (
	"fmt"
	"io"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// progressInterval is the time between progress lines if there is no terminal.
const progressInterval = 2 * time.Second

// view shows the policies' runs on a live screen.
type view struct {
	title    string
	expected time.Duration
	tracks   []*track

	said map[string]phase // by policy; nil before the title is written
	last time.Time
}

func (v *view) states(now time.Time) (states []state) {
	for _, t := range v.tracks {
		states = append(states, t.state(now))
	}
	return states
}

// Frame implements live.View.
func (v *view) Frame(hint string, width, height int) string {
	return frame(v.title, v.states(time.Now()), hint, v.expected, size{width, height})
}

// Say implements live.View.
func (v *view) Say(out io.Writer) {
	if v.said == nil {
		v.said = make(map[string]phase)
		fmt.Fprintln(out, v.title)
	}
	now := time.Now()
	for _, s := range v.states(now) {
		changed := v.said[s.policy] != s.phase
		v.said[s.policy] = s.phase
		switch {
		case changed && s.phase == phaseStarting:
			fmt.Fprintf(out, "%s: starting a server and workers\n", s.policy)
		case changed && s.phase == phaseDone, s.phase == phaseRunning &&
			(changed || now.Sub(v.last) >= progressInterval):
			fmt.Fprintf(out, "%s: %s, %s %d/%d", s.policy, phaseText(s), output.Safe(s.bulk), s.bulkDone, s.bulkTotal)
			if s.restTotal > 0 {
				fmt.Fprintf(out, ", %s %d/%d with a wait of at most %s so far",
					s.rest, s.restDone, s.restTotal, seconds(s.waitWorst))
			}
			fmt.Fprintf(out, ", %d/%d slots busy\n", s.busy, s.slots)
			v.last = now
		}
	}
}

// title describes the workload.
func title(c Config, w *workload) string {
	if w.folder != "" {
		return fmt.Sprintf("%d files of %d tenants, %d slots", len(w.jobs), len(w.tenants), c.Slots)
	}
	if c.Agents {
		return fmt.Sprintf("%d agent runs from one tenant and %d from each of %d others; %d slots, "+
			"%d tokens/s", c.BulkJobs, QuietJobsEach, c.QuietTenants, c.Slots, w.tokenLimit)
	}
	return fmt.Sprintf("%d jobs from one tenant and %d from each of %d others; %s each, %d slots",
		c.BulkJobs, QuietJobsEach, c.QuietTenants,
		seconds(c.Service), c.Slots)
}
