package migrate

import (
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// A disagreement between the two cells' schedulers is reported, but does not block the migration.
func TestShadow(t *testing.T) {
	i := cell.ClassBatch.Index()
	for name, c := range map[string]struct {
		edit        func(*simulator)
		order, wait GateResult
	}{
		"both agree": {func(w *simulator) {
			w.o.Source.Lanes[i].Front[0], w.o.Target.Lanes[i].Front[0] = "job_1", "job_1"
		}, Pass, Pass},
		"another order": {func(w *simulator) {
			w.o.Source.Lanes[i].Front = [FrontMax]string{"job_1", "job_2"}
			w.o.Target.Lanes[i].Front = [FrontMax]string{"job_2", "job_1"}
		}, Warn, Pass},
		"one job fewer": {
			func(w *simulator) { w.o.Source.Lanes[i].Front[0] = "job_1" }, Warn, Pass,
		},
		"of two changes": {func(w *simulator) {
			w.o.Source.Lanes[i].Front[0] = "job_1"
			w.o.Source.Lanes[i].Change++
		}, Pass, Pass},
		"a longer wait": {
			func(w *simulator) { w.o.Target.Lanes[i].PredictedWait = time.Minute }, Pass, Warn,
		},
		"a slightly longer wait": {
			func(w *simulator) { w.o.Target.Lanes[i].PredictedWait = time.Second }, Pass, Pass,
		},
		"a long wait in both cells": {func(w *simulator) {
			w.o.Source.Lanes[i].PredictedWait = time.Hour
			w.o.Target.Lanes[i].PredictedWait = time.Hour
		}, Pass, Pass},
	} {
		t.Run(name, func(t *testing.T) {
			w := reach(t, DefaultOptions(), inState(Shadowing))
			for at := range w.o.Source.Lanes { // both are known as of one change
				w.o.Source.Lanes[at].DigestDone, w.o.Source.Lanes[at].DigestChange = Whole,
					w.o.Source.Lanes[at].Change
				w.o.Target.Lanes[at].DigestDone, w.o.Target.Lanes[at].DigestChange = Whole,
					w.o.Source.Lanes[at].Change
				w.o.Target.Lanes[at].Cursor = Cursor{
					Seeded: SeededAll, Change: w.o.Source.Lanes[at].Change,
				}
				w.o.Target.Lanes[at].Digest = w.o.Source.Lanes[at].Digest
			}
			c.edit(w)
			gates := Gates(w.r, w.o, w.cfg)
			of := func(name string) GateResult { // the worst of both classes
				v := Pass
				for _, g := range gates {
					if g.Name == name {
						v = max(v, g.Verdict)
					}
				}
				return v
			}
			if of(GateOrder) != c.order {
				t.Errorf("order gate = %v, want %v", of(GateOrder), c.order)
			}
			if of(GateWait) != c.wait {
				t.Errorf("wait gate = %v, want %v", of(GateWait), c.wait)
			}
			if slices.ContainsFunc(gates, func(g Gate) bool {
				return g.Verdict == Fail && (g.Name == GateOrder || g.Name == GateWait)
			}) {
				t.Errorf("a shadow gate blocks the migration: %v", gates)
			}
		})
	}
}
