package remedy

import (
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/history/scene"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// importing forecasts a cell of 16 slots, all held by hooli's import, in which acme's jobs wait.
// The events are further jobs of the last ten minutes.
func importing(t *testing.T, events ...flight.Event) *Case {
	t.Helper()
	const now, run, gap = 10 * time.Minute, 5 * time.Minute, 10 * time.Second

	s := sceneAt(now, 16)
	s.Workers[0].Operations = []cell.Operation{"mail", "op"}
	long := scene.Jobs{
		Lane: batch("hooli"), Operation: "op", Count: 5000, Since: s.Time.Add(-run / 2),
		Estimate: cell.Cost(run.Microseconds()),
	}
	s.Queues, s.Running = []scene.Jobs{long}, slices.Repeat([]scene.Jobs{long}, 16)
	for i := range 16 {
		events = append(events, life("hooli", i, run*3/2, run*3/2, 0)[:2]...)
	}
	for at := time.Duration(0); at < now-3*time.Minute; at += gap {
		events = append(events, life("acme", int(at/gap), at, at+2*time.Minute, at+3*time.Minute)...)
	}

	r := newRecording(t, s)
	r.add(events...)
	c := r.finish(byHooli())
	c.Work = r.Forecast(c.Outlook(&r.Observed, start))
	return c
}

// mail returns short jobs of hooli that start at once, one every five seconds until a time.
func mail(class cell.Class, until time.Duration) (events []flight.Event) {
	for at := time.Second; at < until; at += 5 * time.Second {
		for _, e := range life("hooli", 1000+int(at/time.Second), at, at, at+time.Second) {
			e.Lane.Class, e.Operation = class, "mail"
			events = append(events, e)
		}
	}
	return events
}

func TestNoCapIsOfferedThatStopsATenantsOtherJobs(t *testing.T) {
	for name, c := range map[string]struct {
		others  []flight.Event
		offered bool
	}{
		"it has no other jobs": {nil, true},
		"in the other class":   {mail(cell.ClassInteractive, 10*time.Minute), false},
		"too rare to forecast": {mail(cell.ClassInteractive, 2*time.Second), false},
	} {
		_, kinds := compare(t, importing(t, c.others...))
		if r := kinds[RunningMaxAndWorkers]; r.Helps != c.offered {
			t.Errorf("%s: a cap with workers helps: %t, with %+v", name, r.Helps, r.Outcome)
		}
		if !c.offered && (kinds[RunningMax].Helps || kinds[Limit].Helps) {
			t.Errorf("%s: a cap or a limit is offered", name)
		}
	}
}

// A cap can also help everyday jobs that wait behind their tenant's flood.
func TestNoOfferedMitigationAddsLateEverydayJobs(t *testing.T) {
	for _, class := range cell.Classes() {
		x, _ := compare(t, importing(t, mail(class, 10*time.Minute)...))
		counted := false
		for _, r := range x.Remedies {
			counted = counted || r.LateEveryday > 0
			if r.Helps && r.LateEveryday > x.Nothing.LateEveryday {
				t.Errorf("%v: %v is offered with %+v", class, r.Kind, r.Outcome)
			}
		}
		if !counted {
			t.Errorf("%v: no trial counted a late everyday job", class)
		}
	}
}

func TestTheLateJobsOfASelfDelayedTenantCount(t *testing.T) {
	c := importing(t)
	c.Neighbour, c.Work.Forecast = "", false // a forecast omits the jobs that are late already
	if x, _ := compare(t, c); x.Nothing.LateOthers == 0 {
		t.Errorf("hooli's late jobs are not counted: %+v", x.Nothing.Outcome)
	}
}

// The jobs that could not be submitted during a restart arrive at once, and the fleet catches up.
func TestABacklogThatDrainsDoesNotMultiplyTheFleet(t *testing.T) {
	const jobs, slots, run = 320, 16, 10 * time.Second

	events := []flight.Event{slotsAt(0, slots)}
	for i := range jobs {
		began := time.Minute + time.Duration(i/slots)*run
		events = append(events, life("acme", i, time.Minute, began, began+run)...)
	}
	r := newRecording(t, sceneAt(10*time.Minute, slots))
	r.add(events...)

	x, kinds := compare(t, r.finish(cause.Diagnosis{Cause: cause.Fault}))
	if more := kinds[Workers].Workers; more > x.Present {
		t.Errorf("%d more workers are offered for a fleet of %d", more, x.Present)
	}
}

// A trial with more workers takes another course, in which a few other jobs may happen to be late.
func TestOnlyAPolicyCanHarmOtherTenants(t *testing.T) {
	comp := &comparer{Case: &Case{}, Nothing: &Remedy{}}
	r := &Remedy{Kind: Workers, LateOthers: 8}
	if harm := comp.harm(r); harm != Harmless {
		t.Errorf("more workers do the harm %d", harm)
	}

	r.Kind, r.Policies = Weight, []tenancy.TenantPolicy{{Tenant: "acme"}}
	if harm := comp.harm(r); harm != DelaysOthers {
		t.Errorf("a weight does the harm %d", harm)
	}
}
