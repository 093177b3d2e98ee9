package trial_test

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/sim/trial"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// A story has one event a second: + an arrival, r a retry, a digit the end of that job, ? a gap,
// and | the beginning of the period. Each job is expected to cost 1, and costs 5.
func TestTrial(t *testing.T) {
	type policy = tenancy.TenantPolicy
	for name, c := range map[string]struct {
		policy             policy
		story              string
		refused, sidelined int64
	}{
		"earlier jobs use a quota up": {policy{Quotas: "jobs=3,per=day"}, "++|+++", 2, 0},
		"observed counts as enforced": {
			policy{Quotas: "bytes=25,per=day,mode=observe"}, "|+++", 1, 0,
		},
		"sidelined": {
			policy{Quotas: "jobs=1,per=day,overflow=sideline"}, "|+++", 0, 2,
		},
		"a retry is not a submission":      {policy{Quotas: "jobs=2,per=day"}, "|+1r+", 0, 0},
		"real cost counts":                 {policy{Quotas: "cost=5,per=day"}, "|++1+", 1, 0},
		"finished jobs free capacity":      {policy{BacklogJobsMax: 1}, "|+1++", 1, 0},
		"a rejected job frees no capacity": {policy{BacklogBytesMax: 110}, "|++2+", 2, 0},
		"jobs may have ended in a gap":     {policy{BacklogJobsMax: 1}, "|+?+", 0, 0},
	} {
		at := func(i int) cell.Instant { return cell.Instant(time.Duration(i+1) * time.Second) }
		x := trial.New(trial.Config{
			From:     at(strings.Index(c.story, "|")),
			Policies: map[cell.TenantID]policy{"acme": c.policy},
		})
		var jobs uint64
		for i, step := range c.story {
			e := flight.Event{Kind: flight.Arrival, Amount: 10, Overhead: 100, Expected: cell.Unit}
			e.At, e.Lane = at(i), cell.Lane{Tenant: "acme", Class: cell.ClassBatch}
			switch step {
			case '|':
				continue
			case '?':
				x.Gap("a")
				continue
			case '+':
				jobs++
				e.Job = jobs
			case 'r':
				e.Job, e.Flags = jobs, flight.Retried
			default:
				e.Kind, e.Flags, e.Job = flight.End, flight.Final, uint64(step-'0')
				e.Outcome, e.Cost = uint8(engine.OutcomeSuccess), 5*cell.Unit
			}
			x.Add("a", &e)
		}
		if r := x.Report(); r.Refused != c.refused || r.Sidelined != c.sidelined {
			t.Errorf("%s: %+v", name, r)
		}
	}
}
