package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/engine"
)

// unplug kills a worker and breaks its connection.
func (k *worker) unplug() {
	if k.poll != nil {
		k.w.lead.Abandon(k.poll)
	}
	k.kill()
}

func TestDeathDuringShutdownIsNoEvidence(t *testing.T) {
	w := handlersSimulation(t, 1, "A")
	long := w.submitMany(1, plan{tenant: "A", run: time.Hour}, engine.Spec{})[0]
	for losses := 1; losses <= engine.AttemptsKept+suspectAfter; losses++ {
		k := w.sdkWorker(fmt.Sprint("w", losses), 8)
		w.runFor(time.Second)
		k.drain()
		w.runFor(5 * time.Second)
		k.unplug()
		w.runFor(35 * time.Second)
		w.restart()

		// A job may itself cause the shutdowns, so the exemption has a limit.
		want := losses == engine.AttemptsKept+suspectAfter
		if got := w.lead.workforce.trials.suspect(long.id); got != want {
			t.Fatalf("after %d losses, the job is a suspect: %v, want %v", losses, got, want)
		}
	}
}

// The established worker is full, so every waiting job goes to the bad machine again and again.
func TestBadMachineConvictsNoJob(t *testing.T) {
	for _, lives := range []time.Duration{2 * time.Second, 20 * time.Second} {
		w := handlersSimulation(t, 1, "A")
		w.sdkWorker("good", 8)
		jobs := w.submitMany(20, plan{tenant: "A", run: time.Hour}, engine.Spec{})
		w.runFor(time.Minute)

		for i := range 30 {
			k := w.sdkWorker(fmt.Sprint("bad", i), 8)
			w.runFor(lives)
			k.unplug()
			w.runFor(8 * time.Second)
			if stops := w.lead.Query().Stops(); len(stops) > 0 {
				t.Fatalf("after %d lives of %v, the stops are %v", i+1, lives, stops)
			}
		}
		for _, p := range jobs {
			if j := w.state.Job(p.id); j.Crashes > 0 {
				t.Errorf("with lives of %v, %s has %d crashes", lives, p.name, j.Crashes)
			}
		}
	}
}

// The established worker's old jobs excuse the deaths until it has a slot for a killer.
func TestOldJobsDoNotExcuseKillersForGood(t *testing.T) {
	w := handlersSimulation(t, 1, "A")
	for i, run := range []time.Duration{time.Hour, 90 * time.Second} {
		w.sdkWorker(fmt.Sprint("old", i), 1)
		w.submitMany(1, plan{tenant: "A", run: run}, engine.Spec{})
		w.runFor(30 * time.Second)
	}
	w.sdkWorker("new", 1)
	w.submitMany(300, killerOf(300*time.Millisecond), engine.Spec{})
	w.runFor(3 * time.Minute)

	before := w.crashed
	w.runFor(4 * probationPause)
	if got := w.crashed - before; got > 4 || len(w.lead.Query().Stops()) != 1 {
		t.Errorf("%d workers died in four pauses, and the stops are %v",
			got, w.lead.Query().Stops())
	}
}

func TestWorkersThatExtendRarelyAreNotDead(t *testing.T) {
	w := handlersSimulation(t, 1, "A")
	for i := range 2 * casualtiesMin {
		w.worker(fmt.Sprint("w", i), 1, 0).start() // it extends every ten seconds
	}
	w.submitMany(600, plan{tenant: "A", run: 15 * time.Second}, engine.Spec{})
	w.runFor(12 * time.Second)

	w.unchecked = true
	for second := range 2 * probationLapses / time.Second {
		w.runFor(time.Second)
		if stops := w.lead.Query().Stops(); len(stops) > 0 {
			t.Fatalf("after %d s, the stops are %v", second, stops)
		}
	}
}
