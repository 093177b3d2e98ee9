package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func (x *incident) situation() measure.Situation {
	return x.lead.Query().Measures(x.now).Situation()
}

func (x *incident) wantOngoing(want cause.Diagnosis) {
	x.t.Helper()
	all := x.situation().Incidents
	if len(all) == 0 {
		x.t.Fatalf("no incident, want %v", want)
	}
	if last := all[len(all)-1]; last.Over || last.Diagnosis != want {
		x.t.Errorf("%v, over: %v; want %v", last.Diagnosis, last.Over, want)
	}
}

func TestAKilledWorkerIsAFaultBeforeItsLeasesEnd(t *testing.T) {
	x := newIncident(t, 1)
	x.sendJobs(&stream{policy: tenancy.TenantPolicy{Tenant: culprit}}, 1000, x.usual)
	x.pass(5 * time.Second)
	for _, k := range x.workers {
		k.kill()
	}
	x.pass(20 * time.Second)
	if int64(len(x.lead.workforce.leases.heap)) < x.lead.workforce.sessions.slots/2 {
		t.Fatal("the leases have already expired")
	}
	x.wantOngoing(cause.Diagnosis{Cause: cause.Fault})
}

func TestUnknownOperationOfOneTenantIsSelfInflicted(t *testing.T) {
	x := newIncident(t, 1)
	x.streams[0].spec.Operation = "new"
	x.pass(time.Minute)
	if s := x.situation(); len(s.Incidents) > 0 || len(s.OwnDoing) != 1 ||
		s.OwnDoing[0].Unoffered != "new" {
		t.Errorf("%+v", s)
	}
	x.streams[1].spec.Operation = "new"
	x.pass(time.Minute)
	x.wantOngoing(cause.Diagnosis{Cause: cause.NoWorker})
}

func TestANeighbourOfTheOtherClassIsNamedUntilItIsOver(t *testing.T) {
	x := newIncident(t, 1)
	for _, s := range x.streams {
		s.slots *= 0.35 / x.load // within either class's own part
	}
	x.cfg.Sched.Isolation = sched.IsolationOff // the floor would soon end the incident
	x.restart()
	x.pass(5 * time.Minute)
	other := cell.Classes()[1-x.lane.Class.Index()]
	for range int(x.slots) {
		x.submit(job{tenant: culprit, class: other, run: 5 * time.Minute})
	}
	x.pass(3 * time.Minute)
	want := cause.Diagnosis{Cause: cause.Neighbour, Neighbour: culprit}
	x.wantOngoing(want)
	x.pass(9 * time.Minute)
	all := x.situation().Incidents
	if last := all[len(all)-1]; !last.Over || last.Diagnosis != want || last.Onset >= last.From {
		t.Errorf("afterwards %v, over: %v", last.Diagnosis, last.Over)
	}
}

// outage kills all workers, and replaces them when their leases have ended.
func (x *incident) outage() {
	gone := x.workers
	for _, k := range gone {
		k.kill()
	}
	x.pass(40 * time.Second)
	for _, k := range gone {
		x.worker(k.id.Name+"-new", k.slots, k.prefetch).start()
	}
}

func TestFloodIsNotReportedAsAffected(t *testing.T) {
	const flood = 4000
	for name, upset := range map[string]func(*incident){
		"outage": (*incident).outage, "restart": (*incident).restart,
	} {
		x := newIncident(t, 1)
		for _, s := range x.streams {
			s.slots *= 0.35 / x.load // within its share, so that the flood alone does not delay it
		}
		x.sendJobs(&stream{policy: tenancy.TenantPolicy{Tenant: culprit}}, flood, x.usual)
		x.pass(30 * time.Second)
		began := x.now
		upset(x)
		x.pass(20 * time.Second)
		s := x.situation()
		if len(s.OwnDoing) == 0 || s.OwnDoing[0].Lane.Tenant != culprit {
			t.Errorf("%s: the flood is not classified as self-delayed", name)
		}
		for _, got := range s.Incidents {
			if got.From < began || got.Late > flood/2 {
				t.Errorf("%s: %d late jobs, from %v after it: %s",
					name, got.Late, got.From.Sub(began), got.Text())
			}
		}
	}
}

func TestAnIncidentCountsOnlyItsOwnLateJobs(t *testing.T) {
	x := newIncident(t, 1)
	x.outage()
	x.pass(6 * time.Minute)
	for _, k := range x.workers {
		k.kill()
	}
	x.pass(10 * time.Second)
	all := x.situation().Incidents
	if first, last := all[0], all[len(all)-1]; last.Over || last.Late > first.Late/2 {
		t.Errorf("%d late jobs in a long outage, then %d in a short one", first.Late, last.Late)
	}
}
