package remedy

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/scene"
	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func TestCatchingUpIsNotSelfInflicted(t *testing.T) {
	o := &replay.Observed{}
	lane := func(tenant string, asked float64) *replay.Lane {
		l := &replay.Lane{ID: batch(tenant), Asked: asked}
		l.Objective = tenancy.DefaultObjectives()[cell.ClassBatch.Index()]
		o.Lanes = append(o.Lanes, l)
		return l
	}
	hooli, acme := lane("hooli", 10_000), lane("acme", 500)
	lane("small", 1)
	lane("smaller", 1)
	acme.Late, acme.Overdue = 90, &replay.Series{}
	for i := range replay.Steps {
		o.Slots[i], hooli.Held[i], acme.Held[i], acme.Overdue[i] = 8, 6, 2, 1
	}
	hooli.Held[9], acme.Held[9], acme.Overdue[9] = 3, 5, 20
	if d := Diagnose(o, Witness{}); len(d.Affected) != 1 || d.Neighbour != "hooli" {
		t.Errorf("%+v", d)
	}
}

func TestOneDeadlineDoesNotApplyToAllJobs(t *testing.T) {
	r := newRecording(t, sceneAt(time.Minute, 4))
	for i, tenant := range []string{"mixed", "mixed", "all", "all"} {
		e := life(tenant, i, time.Duration(i)*time.Second, 0, 0)[0]
		if i > 0 {
			e.Deadline = 30 * time.Second
		}
		r.add(e)
	}
	r.finish()
	for tenant, want := range map[string]time.Duration{"mixed": 0, "all": 30 * time.Second} {
		if got := r.Lane(batch(tenant)).Streams()[0].Patience; got != want {
			t.Errorf("jobs of %s expire after %v, want %v", tenant, got, want)
		}
	}
}

func TestIdleWorkersOfAnotherOperationHideNoNeighbour(t *testing.T) {
	s := sceneAt(2*time.Minute, 8)
	s.AddWorkers(scene.Workers{
		Operations: []cell.Operation{"mail"}, Classes: [2]bool{true, true}, Count: 1, Slots: 32,
	})
	r := newRecording(t, s)
	events := life("acme", 8, time.Second, 100*time.Second, 101*time.Second)
	for i := range 8 {
		events = append(events, life("hooli", i, 0, 0, 100*time.Second)...)
	}
	r.add(events...)
	c := r.finish()
	if len(c.Affected) != 1 || c.Neighbour != "hooli" {
		t.Fatalf("%+v", c.Diagnosis)
	}
}
