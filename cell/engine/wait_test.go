package engine_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// waitScene applies random facts about waits to two states. The twin freezes every job that it can,
// and is now and then restored from its snapshot.
type waitScene struct {
	*logWriter

	twin   *engine.State
	random *rand.Rand
	ids    []cell.JobID
	// woken has the jobs with a wake-up that no wait has used.
	woken map[cell.JobID]bool
}

var waitLane = cell.Lane{Tenant: "globex", Class: cell.ClassBatch}

func (x *waitScene) apply(facts ...engine.Fact) {
	x.write(facts...)
	x.twin.Apply(x.s.Index(), &engine.Entry{Time: x.now, Facts: facts})
}

func (x *waitScene) add(links *engine.Links) {
	f := x.submission("globex", 1, engine.Spec{Links: links})
	f.Spec.Retention = time.Duration(1+x.random.IntN(20)) * time.Second
	x.apply(f)
	x.ids = append(x.ids, f.ID)
}

func (x *waitScene) pick() *engine.Job {
	return x.s.Job(x.ids[len(x.ids)-1-x.random.IntN(min(len(x.ids), 12))])
}

// wait ends an attempt with a wait for a wake-up, for other jobs or for children.
func (x *waitScene) wait(id cell.JobID) {
	w := &engine.Wait{Name: fmt.Sprint(x.random.IntN(3))}
	if x.random.IntN(2) == 0 {
		w.Until = x.now.Add(5 * time.Second)
	}

	if other := x.pick(); other != nil && x.random.IntN(2) == 0 {
		w.For = append(w.For, engine.Dependency{Job: other.ID})
	}
	if x.random.IntN(3) == 0 {
		batch := fmt.Sprintf("wait:%v:%s", id, w.Name)
		x.apply(&engine.BatchFact{Lane: waitLane, ID: batch, Retention: time.Second})
		for range x.random.IntN(3) {
			x.add(&engine.Links{Batch: batch})
		}
		w.For = append(w.For, engine.Dependency{Batch: batch})
	}

	j := x.s.Job(id)
	if x.s.CheckWait(j, w) != nil {
		return
	}
	x.apply(&engine.OutcomeFact{ID: id, Token: j.Lease.Token, Kind: engine.OutcomeRelease, Wait: w})

	if got, _ := x.s.Job(id).LastWait(); len(w.For) == 0 {
		if woken := got.Result == engine.WaitWoken; woken != x.woken[id] {
			x.t.Fatalf("%v had a wake-up: %v, but its wait is %+v", id, x.woken[id], got)
		}
		delete(x.woken, id)
	}
}

func (x *waitScene) step() {
	j := x.pick()
	switch n := x.random.IntN(12); {
	case j == nil || n == 0:
		x.add(nil)
	case n == 1:
		x.now = x.now.Add(2 * time.Second)
		x.apply()
	case n == 2:
		x.apply(&engine.CancelFact{ID: j.ID, Tenant: "globex"})
	case j.State.Ended():
		x.apply(&engine.RetryFact{ID: j.ID, Tenant: "globex", KeepConditions: true, Timed: true})
	case n == 3:
		w, _ := j.LastWait()
		if asleep := j.Parked() && len(w.For) == 0 && w.Result == engine.WaitPending; !asleep {
			x.woken[j.ID] = true
		}
		x.apply(&engine.RunNowFact{ID: j.ID, Tenant: "globex", Wakes: true})
	case j.State == engine.Ready:
		x.apply(&engine.GrantFact{ID: j.ID})
	case j.State == engine.Leased && n < 9:
		x.wait(j.ID)
	case j.State == engine.Leased:
		kind := []engine.OutcomeKind{engine.OutcomeSuccess, engine.OutcomeFatal}[n%2]
		x.apply(&engine.OutcomeFact{ID: j.ID, Token: j.Lease.Token, Kind: kind})
	}
}

// check fails if the states differ, or a job waits for something that has finished.
func (x *waitScene) check() {
	if err := x.twin.Check(); err != nil || x.twin.Hash() != x.s.Hash() {
		x.t.Fatalf("the states differ: %v", err)
	}

	for j := range x.s.Jobs {
		w, _ := j.LastWait()
		for _, d := range w.Awaited {
			b, isBatch := j.Lane.Batch(d.Batch)
			other := x.s.Job(d.Job)
			unfinished := (isBatch && b.Finished == 0) || (other != nil && !other.State.Ended())
			if j.Parked() && !unfinished {
				x.t.Fatalf("%v still waits for %v", j.ID, d)
			}
		}
	}
}

func TestRandomWaits(t *testing.T) {
	for seed := range testenv.Seeds[uint64](2, 15, 60) {
		limits := engine.DefaultLimits().WithCurrentRules()
		x := &waitScene{
			logWriter: newLogWriter(t, limits), random: rand.New(rand.NewPCG(seed, 0)),
			woken: map[cell.JobID]bool{},
		}
		x.twin = x.s

		for i := range 600 {
			if i%100 == 0 {
				var err error
				x.twin, err = engine.Restore(limits, bytes.NewReader(snapshotOf(t, x.twin)))
				if err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
				x.twin.ShelveAll()
			}
			if i == 0 {
				x.add(nil)
			}
			x.step()
			x.check()
		}
	}
}
