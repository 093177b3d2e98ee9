package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// These tests check what a cell says after its workers have recovered.

func TestOnlyAnUnreplacedWorkerIsMissed(t *testing.T) {
	for name, c := range map[string]struct {
		script string
		missed float64 // slots
	}{
		"replaced at once":       {"kill w\nworker u slots=2", 0},
		"replaced by a smaller":  {"kill w\nworker u slots=1", 1},
		"two replaced in turn":   {"kill w\nworker u slots=2\nrun 12s\nkill v\nworker x slots=2", 0},
		"after the fleet's rise": {"worker u slots=2\nrun 15s\nkill w", 2},
	} {
		x := &script{t: t}
		x.runLines("tenant A\nworker v slots=2\nworker w slots=2\nsubmit A 100 run=40s")
		x.runLines("run 41s\n" + c.script + "\nrun 2m")

		before := x.w.lead.core.sched.Query().SlotTime().Lost
		x.runLines("run 1m")
		missed := (x.w.lead.core.sched.Query().SlotTime().Lost - before) / time.Minute.Seconds()
		if missed < c.missed-0.3 || missed > c.missed+0.3 {
			t.Errorf("%s: %.1f slots are missed, want %.0f", name, missed, c.missed)
		}
	}
}

// freeze holds back a worker's reports for a time.
func (x *incident) freeze(k *worker, d time.Duration) {
	for k.report != nil {
		x.runFor(time.Millisecond)
	}
	k.report = &Report{} // a worker sends one at a time
	x.pass(d)
	k.report = nil
	k.send(k.freed())
}

func TestAnImportIsItsOwnCauseAgainAfterAFreeze(t *testing.T) {
	s := &blameScene{incident: newCell(t, 1)}
	importer := &stream{policy: tenancy.TenantPolicy{Tenant: culprit}}
	s.streams = []*stream{importer}
	s.sendJobs(importer, 100*s.slots, 4*time.Second)
	s.pass(4 * time.Minute)

	froze := s.now
	s.freeze(s.workers[0], 20*time.Second)
	s.wantOngoing(cause.Diagnosis{Cause: cause.Fault})
	for _, got := range s.situation().Incidents {
		if got.From < froze {
			t.Errorf("the incident begins %v before the freeze", froze.Sub(got.From))
		}
	}

	s.pass(30 * time.Second)
	if seen := s.wantReasons(30, "own_volume"); seen == nil {
		t.Error("no job was late")
	}
}

func TestAFaultLastsWhileItsWorkerIsNotReplaced(t *testing.T) {
	s := &blameScene{incident: newCell(t, 1)}
	s.sendJobs(&stream{policy: tenancy.TenantPolicy{Tenant: culprit}}, 100*s.slots, 4*time.Second)
	s.pass(time.Minute)

	s.workers[0].kill()
	s.pass(15 * time.Second)
	for range 120 {
		s.pass(time.Second)
		s.wantOngoing(cause.Diagnosis{Cause: cause.Fault})
	}
}

func TestTheEndOfAnImportOfLongJobsIsNoSlowdown(t *testing.T) {
	s := newEvenScene(t, 1, 0.3, defaultIsolation())
	s.pass(time.Minute)
	importer := *s.streams[0]
	importer.spec.Operation = "sms"
	s.sendJobs(&importer, 8*s.slots, 10*time.Second)
	s.pass(time.Minute)

	s.streams = s.streams[:1]
	if seen := s.wantReasons(180, "own_volume"); seen == nil {
		t.Error("no job was late")
	}
}

func TestAWorkerWhoseJobsChangeCellsIsNotSilent(t *testing.T) {
	moved := cell.Instant(time.Hour)
	s := &session{polled: true, pollSeq: 1, duration: 30 * time.Second, seen: moved.Add(-time.Minute)}
	s.expectPulse(moved)
	s.leases = []*lease{{}}
	if s.silent(moved.Add(3 * time.Second)) {
		t.Error("the target misses the worker before its first report is due")
	}

	later := moved.Add(10 * time.Second)
	s.expectPulse(later) // another tenant's move must not hide a death
	if !s.silent(later) {
		t.Error("the target does not miss a worker that never reports")
	}

	s.leases[0].state = leaseParted
	if s.silent(later) {
		t.Error("the source misses a worker that reports to the target")
	}
}

func TestAWorkerThatIsKilledWhileStoppingIsMissed(t *testing.T) {
	sessions := &sessionTable{slots: 8}
	dead := &session{}
	dead.stopping, dead.pulse.cellSlots = true, 8
	if got := sessions.slotsExpected(dead); got != 8 {
		t.Errorf("the cell expects %d slots, want the 8 that it had", got)
	}
}

// A cell knows a shared worker from the gateway's roster, which lacks the length of its leases.
func TestAWorkerThatNeverPolledTheTargetIsNotSilent(t *testing.T) {
	moved := cell.Instant(time.Hour)
	s := &session{polled: true, pollSeq: 1}
	s.expectPulse(moved)
	s.leases = []*lease{{}}

	if s.silent(moved.Add(3*time.Second)) || !s.silent(moved.Add(10*time.Second)) {
		t.Error("want the worker to be silent only once its first report is overdue")
	}
}

// The flood is responsible for most of its wait, and its tenant is the only one that is late.
func TestStoppedWorkersAreAnIncidentUntilTheyAreReplaced(t *testing.T) {
	flooded := func() *incident {
		x := newCell(t, 1)
		x.sendJobs(&stream{policy: tenancy.TenantPolicy{Tenant: culprit}}, 100*x.slots, 20*time.Second)
		x.pass(5 * time.Minute)
		return x
	}
	ongoing := func(x *incident) bool {
		all := x.situation().Incidents
		return len(all) > 0 && !all[len(all)-1].Over
	}

	x := flooded()
	x.suffer(trouble{end: (*worker).drain, part: 0.5, lasts: 10 * time.Minute})
	for minute := 1; minute < 10; minute++ {
		x.pass(time.Minute)
		if !ongoing(x) {
			t.Fatalf("there is no incident %d min after half of the workers stopped", minute)
		}
		x.wantOngoing(cause.Diagnosis{Cause: cause.TooFewWorkers})
	}

	x = flooded()
	x.suffer(trouble{end: (*worker).drain, part: 0.5, lasts: 15 * time.Second})
	x.pass(2 * time.Minute)
	if len(x.situation().Incidents) > 0 {
		t.Errorf("a prompt replacement is an incident: %v", x.situation().Incidents[0].Text())
	}

	x = flooded()
	x.suffer(trouble{end: (*worker).drain, part: 0.5, lasts: time.Minute})
	x.pass(2 * time.Minute)
	if ongoing(x) {
		t.Errorf("the incident outlasts the replacement: %v", x.situation().Incidents[0].Text())
	}
}
