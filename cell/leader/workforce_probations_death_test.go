package leader

import (
	"fmt"
	"strings"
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

// announce tells the cell that the worker is shutting down, or else that it is busy.
func (k *worker) announce(busy bool) {
	k.seq++
	p := &Poll{
		Session: k.id, Worker: k.id.Name, Operations: k.offer, Classes: k.classes,
		Slots: int64(k.slots), Sequence: k.seq, ReportSequence: k.reportSeen, Want: 1,
		Until: k.w.now, LeaseDuration: k.duration, Leaving: true, Busy: busy,
	}
	for _, a := range k.held {
		p.Held = append(p.Held, a.ref())
	}
	k.w.call(&Call{Poll: p}, func() {})
}

// A worker whose event loop is blocked differs from a draining one only in its announcement.
func TestOnlyAnAnnouncedShutdownExcusesADeath(t *testing.T) {
	for name, tt := range map[string]struct {
		say     func(*worker)
		suspect bool
	}{
		"silent":   {say: func(*worker) {}, suspect: true},
		"busy":     {say: func(k *worker) { k.announce(true) }, suspect: true},
		"stopping": {say: func(k *worker) { k.announce(false) }},
		"stopping, to a new leader": {say: func(k *worker) {
			k.w.restart()
			k.w.runFor(time.Second)
			k.announce(false)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := handlersSimulation(t, 1, "A")
			long := w.submitMany(1, plan{tenant: "A", run: time.Hour}, engine.Spec{})[0]
			for i := range suspectAfter {
				k := w.sdkWorker(fmt.Sprint("w", i), 8)
				w.runFor(time.Second)
				k.drain()
				tt.say(k)
				w.runFor(10 * time.Second)
				k.unplug()
				w.runFor(35 * time.Second)
			}

			if got := w.lead.workforce.trials.suspect(long.id); got != tt.suspect {
				t.Errorf("the job is a suspect: %v, want %v", got, tt.suspect)
			}
		})
	}
}

func TestDeathDuringShutdownIsNoEvidence(t *testing.T) {
	w := handlersSimulation(t, 1, "A")
	long := w.submitMany(1, plan{tenant: "A", run: time.Hour}, engine.Spec{})[0]
	for losses := 1; losses <= engine.AttemptsKept+suspectAfter; losses++ {
		k := w.sdkWorker(fmt.Sprint("w", losses), 8)
		w.runFor(time.Second)
		k.drain()
		k.announce(false)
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

func TestProbePrefersAnEstablishedWorker(t *testing.T) {
	w := handlersSimulation(t, 1, "A", "B")
	w.sdkWorker("established", 8)
	w.runFor(establishedAfter)
	w.sdkWorker("new", 8)
	w.runFor(time.Second)

	// Whichever worker is next in turn, the probe goes to the established one.
	other := w.submitMany(1, plan{tenant: "B", run: time.Hour}, engine.Spec{})[0]
	w.runFor(time.Second)
	operation := w.state.Job(other.id).Spec.Operation
	for range 4 {
		for range casualtiesMin {
			w.lead.workforce.probations.addCasualty("A", operation, casualty{session: &session{}})
		}
		probe := w.submitMany(1, plan{tenant: "A", run: time.Second}, engine.Spec{})[0]
		w.runFor(2 * time.Second)

		if j := w.state.Job(probe.id); probe.done != 1 || j.Lease.Worker != "established" {
			t.Fatalf("the probe is %v on worker %q", j.State, j.Lease.Worker)
		}
	}
}

func TestBadMachineSetsNoGoodWorkerAside(t *testing.T) {
	w := handlersSimulation(t, 1, "A")
	w.sdkWorker("good", 8)
	w.submitMany(200, plan{tenant: "A", run: 45 * time.Second}, engine.Spec{})
	w.runFor(time.Minute)

	for i := range 30 {
		k := w.sdkWorker(fmt.Sprint("bad", i), 8)
		w.runFor(5 * time.Second)
		k.unplug()
		w.runFor(5 * time.Second)

		for _, s := range w.lead.workforce.trials.tried {
			if s.worker == "good" && s.setAside {
				t.Fatalf("the good worker is set aside after %d deaths", i+1)
			}
		}
	}
}

func TestDeathOnTrialInAnOutageIsNoCrash(t *testing.T) {
	for others, want := range []int32{1, 0} {
		w := handlersSimulation(t, 1, "A", "B")
		suspect := w.submitMany(1, plan{tenant: "A", run: time.Hour}, engine.Spec{})[0]
		w.killAll(1, 1)
		second := w.sdkWorker("second", 1)
		w.runFor(time.Second)

		var busy []*worker
		for i := range 4 {
			busy = append(busy, w.sdkWorker(fmt.Sprint("busy", i), 1))
		}
		w.submitMany(2, plan{tenant: "B", run: time.Hour}, engine.Spec{})
		second.unplug()
		w.runFor(45 * time.Second)

		host, lost := w.state.Job(suspect.id).Lease.Worker, 0
		for i, k := range busy {
			if fmt.Sprint("busy", i) == host {
				k.unplug()
			} else if len(k.held) > 0 && lost < others {
				k.unplug()
				lost++
			}
		}
		w.runFor(35 * time.Second)

		if j := w.state.Job(suspect.id); j.Lost != 3 || j.Crashes != want {
			t.Errorf("with %d other deaths, got %d losses and %d crashes, want 3 and %d",
				others, j.Lost, j.Crashes, want)
		}
	}
}

// Now and then, another tenant's job kills a worker that has just started one of the backlog's.
func TestOccasionalDeathsRestrictNoBacklog(t *testing.T) {
	w := handlersSimulation(t, 1, "A")
	w.sdkWorker("good", 2)
	first := w.submitMany(100, plan{tenant: "A", run: 20 * time.Second}, engine.Spec{})[0]
	w.runFor(establishedAfter)

	operation := w.state.Job(first.id).Spec.Operation
	for i := range 2 * casualtiesMin {
		death := casualty{session: &session{}, at: w.now, firm: true}
		w.lead.workforce.probations.addCasualty("A", operation, death)
		if stops := w.lead.Query().Stops(); len(stops) > 0 {
			t.Fatalf("after %d deaths, the stops are %v", i+1, stops)
		}
		w.runFor(forgetAfter)
	}
}

func TestLastTrialDoesNotWaitForeverForTheOnlyWorker(t *testing.T) {
	w := handlersSimulation(t, 1, "A", "B")
	w.unchecked = true
	suspect := w.submitMany(1, plan{tenant: "A", run: time.Minute}, engine.Spec{})[0]
	w.killAll(1, 8)
	w.killAll(1, 8)
	k := w.sdkWorker("third", 8)
	w.runFor(time.Second)
	k.unplug()
	w.sdkWorker("only", 8)
	w.submitMany(1, plan{tenant: "B", run: 2 * time.Hour}, engine.Spec{})
	w.runFor(2 * time.Minute)

	short := w.submitMany(1, plan{tenant: "B", run: time.Second}, engine.Spec{})[0]
	w.runFor(2 * time.Second)
	x, _ := w.lead.Query().Explain(w.now, "A", suspect.id)
	if short.done != 1 || !strings.Contains(x.Message, "a second worker") {
		t.Errorf("another job is %v, and the explanation is %q",
			w.state.Job(short.id).State, x.Message)
	}

	w.runFor(idleWaitFactor * 4 * trialMin)
	if suspect.done != 1 {
		t.Errorf("the suspect is %v", w.state.Job(suspect.id).State)
	}
}
