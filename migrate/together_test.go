package migrate

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func TestOnlyAutomaticMovesSwitchBackToBack(t *testing.T) {
	for reason, together := range map[string]bool{
		"rebalance": true, "evacuate": true, "return": true, "whale": true, ReasonOperator: false,
	} {
		w := reach(t, DefaultOptions(), inState(Ready))
		w.r.Reason, w.o.SharedWorkers = reason, true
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

// Batch jobs with a concurrency key start only after the second switch, so their own canary cannot
// show that the target fails them.
func TestSecondCanaryJudgesJobsThatWaitedForIt(t *testing.T) {
	failing := func(l *LaneSeen) { l.Health.each(withFailures(900)) }
	for name, c := range map[string]struct {
		split    time.Duration
		edit     func(batch *LaneSeen)
		reversed bool
	}{
		"they fail":                   {time.Minute, failing, true},
		"they do not start":           {time.Minute, func(l *LaneSeen) { l.Ready, l.Granted = 5, 0 }, true},
		"they start late":             {time.Minute, func(l *LaneSeen) { l.Health.each(waiting(time.Minute)) }, false},
		"their baseline is hours old": {2 * time.Hour, failing, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := observed(t, cell.ClassInteractive, func(_, _ *Health) {})
			batch, interactive := cell.ClassBatch.Index(), cell.ClassInteractive.Index()
			w.r.Lanes[batch].ActivatedAt = w.r.Lanes[interactive].ActivatedAt.Add(-c.split)
			w.o.Source.Lanes[batch].Health, w.o.Target.Lanes[batch].Health = healthyLane(), healthyLane()
			c.edit(&w.o.Target.Lanes[batch])

			for began := w.now; w.r.State == Ramping && w.now.Sub(began) < time.Hour; {
				w.round(&Plan{})
				w.now = w.now.Add(time.Second)
			}
			if (w.r.State == Reversing) != c.reversed {
				t.Errorf("it is %s, want it reversed: %t", w.r.State, c.reversed)
			}
		})
	}
}

func TestWaitingKeysEndTheFirstCanary(t *testing.T) {
	for name, c := range map[string]struct {
		edit  func(w *simulator, batch *LaneSeen)
		ended bool
	}{
		"a job waits":  {func(*simulator, *LaneSeen) {}, true},
		"no job waits": {func(_ *simulator, l *LaneSeen) { l.AwaitsOtherClass = false }, false},
		"a job of the second class waits": {func(w *simulator, l *LaneSeen) {
			l.AwaitsOtherClass = false
			w.o.Source.Lanes[cell.ClassInteractive.Index()].AwaitsOtherClass = true
		}, true},
		"the target fails the other jobs": {
			func(_ *simulator, l *LaneSeen) { l.Health.each(withFailures(900)) }, false,
		},
		"the second class cannot be fenced": {
			func(w *simulator, _ *LaneSeen) { w.o.Target.CommitP99 = time.Minute }, false,
		},
		"the operator has not allowed the second class": {
			func(w *simulator, _ *LaneSeen) { w.r.Options.Manual = true }, false,
		},
		"the operator has allowed it": {func(w *simulator, _ *LaneSeen) {
			w.r.Options.Manual, w.r.Lanes[cell.ClassInteractive.Index()].Allowed = true, true
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := reach(t, DefaultOptions(), inPhase(cell.ClassBatch, Observing))
			i := cell.ClassBatch.Index()
			batch := &w.o.Target.Lanes[i]
			w.o.Source.Lanes[i].Health, batch.Health = healthyLane(), healthyLane()
			batch.AwaitsOtherClass = true
			c.edit(w, batch)

			for began := w.now; w.now.Sub(began) < time.Second; w.now = w.now.Add(time.Second / 10) {
				w.round(&Plan{})
			}
			if ended := w.r.Lanes[i].Phase == Moved; ended != c.ended {
				t.Errorf("after a second, batch is %s", w.r.Lanes[i].Phase)
			}
		})
	}
}

// The first class's own canary has ended before its gates had any data.
func TestShortenedCanaryStillReversesABadMove(t *testing.T) {
	for name, c := range map[string]struct {
		edit     func(batch *LaneSeen)
		reversed bool
	}{
		"healthy":         {func(*LaneSeen) {}, false},
		"jobs fail":       {func(l *LaneSeen) { l.Health.each(withFailures(900)) }, true},
		"jobs start late": {func(l *LaneSeen) { l.Health.each(waiting(time.Minute)) }, true},
		"no job starts":   {func(l *LaneSeen) { l.Ready, l.Granted = 5, 0 }, true},
		"a smaller cell":  {func(l *LaneSeen) { l.Health.each(waiting(2500 * time.Millisecond)) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := reach(t, DefaultOptions(), inPhase(cell.ClassBatch, Observing))
			i, began := cell.ClassBatch.Index(), w.now
			for w.r.State == Ramping && w.now.Sub(began) < time.Hour {
				batch := &w.o.Target.Lanes[i]
				batch.AwaitsOtherClass, batch.Health = !w.r.HasLeft(), Health{}
				if w.r.HasLeft() {
					w.o.Source.Lanes[i].Health, batch.Health = healthyLane(), healthyLane()
					batch.Granted = 1000
					c.edit(batch)
				}

				w.round(&Plan{})
				w.now = w.now.Add(100 * time.Millisecond)
			}

			if (w.r.State == Reversing) != c.reversed || !w.r.HasLeft() {
				t.Errorf("it is %s with the lanes %+v", w.r.State, w.r.Lanes)
			}
		})
	}
}

func TestOnlyAWhalesCellMayBeSmaller(t *testing.T) {
	for name, c := range map[string]struct {
		reason   string
		edit     func(*HealthWindow)
		reversed bool
	}{
		"half of the rate":    {"whale", starting(500), false},
		"a third of the rate": {"whale", starting(333), true},
		"every job fails":     {"whale", withFailures(1000), true},
		"leveling":            {"rebalance", starting(500), true},
	} {
		for _, class := range cell.Classes() {
			w := reach(t, DefaultOptions(), inPhase(cell.ClassBatch, Observing))
			w.r.Reason = c.reason
			before := healthyLane()
			before.each(readyLeast(1000))
			now := before
			now.each(c.edit)

			i := class.Index()
			for began := w.now; w.r.State == Ramping && w.now.Sub(began) < time.Hour; {
				w.o.Source.Lanes[i].Health, w.o.Target.Lanes[i].Health = before, now
				w.round(&Plan{})
				w.now = w.now.Add(100 * time.Millisecond)
			}
			if (w.r.State == Reversing) != c.reversed {
				t.Errorf("%s in %s: it is %s", name, class, w.r.State)
			}
		}
	}
}

// Only batch jobs may wait twice as long in a whale's cell.
func TestWhaleKeepsItsInteractiveLatency(t *testing.T) {
	for _, class := range cell.Classes() {
		w := reach(t, DefaultOptions(), inPhase(cell.ClassInteractive, Observing))
		w.r.Reason = reasonWhale
		slow := healthyLane()
		slow.each(waiting(2 * time.Second))

		i := class.Index()
		w.o.Source.Lanes[i].Health, w.o.Target.Lanes[i].Health = healthyLane(), slow
		gates := Gates(w.r, w.o, w.cfg)
		if failed(gates, GateStart) != (class == cell.ClassInteractive) {
			t.Errorf("with slow %s jobs, the gates are %+v", class, gates)
		}
	}
}

func TestBadPinnedWorkersGetNoInteractiveJobOfAWhale(t *testing.T) {
	w := reach(t, DefaultOptions(), inPhase(cell.ClassBatch, Observing))
	w.r.Reason = reasonWhale
	failing := healthyLane()
	failing.each(withFailures(1000))

	i, began := cell.ClassBatch.Index(), w.now
	for took := time.Duration(0); w.r.State == Ramping && took < time.Hour; took += time.Second / 10 {
		w.now = began.Add(took)
		if took >= 10*time.Second { // the failures show only once two windows are full
			w.o.Source.Lanes[i].Health, w.o.Target.Lanes[i].Health = healthyLane(), failing
		}
		w.round(&Plan{})
	}

	interactive := w.r.Lanes[cell.ClassInteractive.Index()]
	if w.r.State != Reversing || interactive.Phase != AtSource {
		t.Errorf("it is %s, and the interactive class is %s", w.r.State, interactive.Phase)
	}
}
