package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Workers of another operation, idle or saturated, change nothing about an incident.
func TestIncidentIgnoresWorkersOfOtherOperations(t *testing.T) {
	for _, class := range cell.Classes() {
		for _, mailJobs := range []int{0, 300} {
			cfg := DefaultConfig()
			for i := range cfg.Measure.Objectives {
				cfg.Measure.Objectives[i].Within = incidentWithin
			}
			w := newSimulation(t, cfg, engine.DefaultLimits(), 1)
			w.unchecked = true
			x := &incident{
				manualMigration: &manualMigration{
					simulation: w, t: t, lane: cell.Lane{Tenant: victim, Class: class},
				},
			}
			x.usual = time.Second
			w.worker("export", 8, 0).start()
			mail := w.worker("mail", 32, 0)
			mail.offer = []cell.Operation{"mail"}
			mail.start()
			streamOf := func(tenant cell.TenantID) *stream {
				s := &stream{
					policy: tenancy.TenantPolicy{Tenant: tenant, Weight: cell.WeightDefault},
					slots:  3,
				}
				w.tenant(s.policy)
				return s
			}
			quiet, flood, mailer := streamOf(victim), streamOf(culprit), streamOf("mailer")
			mailer.spec.Operation = "mail"
			x.sendJobs(flood, 8, x.usual) // its operation is classified as short
			x.pass(5 * time.Second)
			x.sendJobs(flood, 100, 2*time.Minute)
			x.pass(2 * time.Second)
			x.sendJobs(mailer, float64(mailJobs), 10*time.Second)
			x.arrive(quiet)
			x.pass(25 * time.Second)

			seen := x.lead.Query().Measures(x.now).Situation()
			if len(seen.Incidents) != 1 {
				t.Errorf("%v, %d mail jobs: want one incident in %+v", class, mailJobs, seen)
				continue
			}
			got := seen.Incidents[0]
			if got.Neighbour != culprit || got.Slots != 8 {
				t.Errorf("%v, %d mail jobs: blames %q and %d slots, want %s and 8",
					class, mailJobs, got.Neighbour, got.Slots, culprit)
			}
			checkParties(t, &got)
		}
	}
}

func checkParties(t *testing.T, x *measure.Incident) {
	t.Helper()
	for _, p := range x.Holders {
		if p.Lane.Tenant == "mailer" || p.Entitled > 8 {
			t.Errorf("%s is listed as a holder of the 8 slots, with a share of %.1f",
				p.Lane, p.Entitled)
		}
	}
}

// An incident's late jobs are the sum of its lanes', while it lasts and afterwards.
func TestIncidentFiguresAddUp(t *testing.T) {
	x := newIncident(t, 1)
	check := func(over bool) {
		t.Helper()
		incidents := x.lead.Query().Measures(x.now).Situation().Incidents
		if len(incidents) == 0 {
			t.Fatal("there is no incident")
		}
		got, sum := incidents[len(incidents)-1], int64(0)
		for _, p := range got.Affected {
			sum += p.Now.Late
		}
		if got.Over != over || len(got.Affected) != 1 || sum != got.Late {
			t.Errorf("over: %t, %d lanes with %d of %d late jobs",
				got.Over, len(got.Affected), sum, got.Late)
		}
	}
	k := x.worker("first", 4, 0)
	k.offer = []cell.Operation{"new"}
	k.start()
	x.streams[0].spec.Operation = "new"
	x.pass(20 * time.Second)
	k.drain()
	x.pass(7 * time.Minute) // longer than the window of a lane's statistics
	check(false)
	k = x.worker("second", 50, 0)
	k.offer = []cell.Operation{"new"}
	k.start()
	x.pass(2 * time.Minute)
	check(true)
}
