package trial_test

import (
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/sim/trial"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// A story has one event a second: + an arrival, a digit the success of that job after 40 tokens,
// f a failed attempt of the last job after 40, c its cancellation, and ? a gap.
func TestTrialOfTokens(t *testing.T) {
	for story, refused := range map[string]int64{
		"++++":    0, // nothing is known about the jobs
		"+1+++":   1, // two estimates take the rest
		"+1++c+":  0,
		"+1++?+":  0,
		"+fff+":   1,
		"+1+2+3+": 1,
	} {
		x := trial.New(trial.Config{Policies: map[cell.TenantID]tenancy.TenantPolicy{
			"acme": {Quotas: "tokens=100,per=day calls=0,per=day"},
		}})

		var jobs uint64
		for i, step := range story {
			e := flight.Event{
				Kind: flight.End, Job: jobs, Amount: 40,
				At:   cell.Instant(time.Duration(i+1) * time.Second),
				Lane: cell.Lane{Tenant: "acme", Class: cell.ClassBatch},
			}
			switch step {
			case '?':
				x.Gap("a")
				continue
			case '+':
				jobs++
				e.Kind, e.Job = flight.Arrival, jobs
			case 'f':
				e.State = uint8(engine.Ready)
			case 'c':
				e.Flags, e.State, e.Amount = flight.Final, uint8(engine.Cancelled), 0
			default:
				e.Flags, e.State, e.Job = flight.Final, uint8(engine.Succeeded), uint64(step-'0')
			}
			x.Add("a", &e)
		}

		r := x.Report()
		if r.Refused != refused || !slices.Equal(r.Untried, []string{"quotas of calls"}) {
			t.Errorf("%s: %+v", story, r)
		}
	}
}
