package migrate

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func TestGatesIgnoreJobsThatNoSlotWouldStart(t *testing.T) {
	i := cell.ClassBatch.Index()
	for name, c := range map[string]struct {
		blocked, unserved int64
		needed            []cell.Operation
		want              GateResult
	}{
		"all are paused":                     {blocked: 50, want: Pass},
		"only the tenant's workers run them": {unserved: 50, want: Pass},
		"one could start":                    {blocked: 30, unserved: 19, want: Fail},
		"the target has lost a needed worker": {
			unserved: 50, needed: []cell.Operation{"x"}, want: Fail,
		},
	} {
		w := reach(t, DefaultOptions(), inPhase(cell.ClassBatch, Observing))
		w.now = w.now.Add(time.Minute)
		w.o.Target.Slots, w.o.Source.Needed, w.r.Lanes[i].Wait = 8, c.needed, time.Second
		l := &w.o.Target.Lanes[i]
		l.Granted = 0
		l.Ready = 50
		l.Blocked = c.blocked
		l.Unserved = c.unserved
		l.PredictedWait = time.Hour
		d := &inputs{r: &w.r, o: &w.o, now: w.now, cfg: w.cfg}
		if g := d.grantsGate(cell.ClassBatch); g.Verdict != c.want {
			t.Errorf("%s: %+v", name, g)
		}
		if g := d.waitGate(cell.ClassBatch); (g.Verdict == Pass) != (c.blocked > 0) {
			t.Errorf("%s: %+v", name, g)
		}
	}
}

func TestReverseWaitsForTheSourcesPolicy(t *testing.T) {
	w := reach(t, DefaultOptions(), inState(CutOver))
	w.event(Event{Kind: EventReverse, Attempt: w.r.Attempt}, &Plan{})
	w.o.Source.PolicyEpoch, w.o.Target.PolicyEpoch = 4, 5
	if got := Gates(w.r, w.o, w.cfg); !failed(got, GatePolicy) {
		t.Errorf("gates are %+v", got)
	}
}

func TestHoldDespiteOtherFlappingGates(t *testing.T) {
	w := reach(t, DefaultOptions(), inState(Ready))
	w.o.Source.Needed = []cell.Operation{"export"}
	began := w.now
	for i := 0; w.r.Held == "" && i < 100; i++ {
		w.now = w.now.Add(10 * time.Second)
		w.o.Target.CommitP99 = time.Duration(i%2) * time.Minute
		w.o.NoteStall(w.r, w.now, w.cfg)
		w.round(&Plan{})
	}
	took := w.now.Sub(began)
	if w.r.HoldKind() != HoldGate {
		t.Errorf("hold = %q, want one for a gate", w.r.Held)
	}
	if took < 5*time.Minute || took > 6*time.Minute {
		t.Errorf("held after %v, want 5 to 6 minutes", took)
	}
}
