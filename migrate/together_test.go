package migrate

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func TestOnlyAutomaticMovesSwitchBackToBack(t *testing.T) {
	for reason, together := range map[string]bool{
		"rebalance": true, "evacuate": true, "return": true, "whale": false, ReasonOperator: false,
	} {
		w := reach(t, DefaultOptions(), inState(Ready))
		w.r.Reason = reason
		for w.r.State != CutOver {
			w.round(&Plan{})
			if source := w.o.Source.Lanes; source[0].Mode == cell.ModeFenced && source[1].Mode == cell.ModeFenced {
				t.Fatalf("%s: the second class is fenced before the first has taken its credit", reason)
			}
		}

		first, second := w.r.Lanes[w.r.Order[0].Index()], w.r.Lanes[w.r.Order[1].Index()]
		if split := second.ActivatedAt.Sub(first.CommittedAt); (split < time.Second) != together {
			t.Errorf("%s: the tenant was split for %v", reason, split)
		}
		if observed := w.r.Entered.Sub(second.ActivatedAt); observed < w.r.Options.CanaryTime {
			t.Errorf("%s: the tenant was observed for only %v", reason, observed)
		}
	}
}

func TestAutomaticMoveJudgesItsFirstClass(t *testing.T) {
	for name, secondIsStuck := range map[string]bool{"after both switches": false, "alone": true} {
		t.Run(name, func(t *testing.T) {
			w := reach(t, DefaultOptions(), inPhase(cell.ClassBatch, Observing))
			w.r.Reason = "rebalance"
			batch, began := &w.o.Target.Lanes[cell.ClassBatch.Index()], w.now
			batch.Records, batch.Ready, batch.Granted = 5, 5, 0 // the target starts none of them
			if secondIsStuck {
				w.o.Target.CommitP99 = time.Minute
			}

			for w.r.State == Ramping && w.now.Sub(began) < time.Hour {
				w.round(&Plan{})
				w.now = w.now.Add(100 * time.Millisecond)
			}
			if w.r.State != Reversing || w.r.HasLeft() == secondIsStuck {
				t.Errorf("it is %s with the lanes %+v, want reversing", w.r.State, w.r.Lanes)
			}
		})
	}
}
