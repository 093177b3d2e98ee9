package leader

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/engine"
)

func killerOf(run time.Duration) plan { return plan{tenant: "A", run: run, crashes: true} }

func TestBacklogOfKillersCostsOneWorkerPerPause(t *testing.T) {
	for _, run := range []time.Duration{300 * time.Millisecond, 10 * time.Second} {
		w := handlersSimulation(t, 1, "A", "B")
		w.unchecked = run > time.Second
		w.sdkWorker("w1", 4)
		w.sdkWorker("w2", 4)
		killers := w.submitMany(300, killerOf(run), engine.Spec{})
		w.runFor(5 * time.Minute)

		before := w.crashed
		other := w.submitMany(20, plan{tenant: "B", run: time.Second}, engine.Spec{})
		w.runFor(10 * probationPause)
		if got := w.crashed - before; got < 5 || got > 10 {
			t.Errorf("jobs of %v killed %d workers in ten pauses, want 5 to 10", run, got)
		}
		for _, p := range other {
			if p.done != 1 {
				t.Errorf("another tenant's job is %v", w.state.Job(p.id).State)
			}
		}

		x, _ := w.lead.Query().Explain(w.now, "A", killers[len(killers)-1].id)
		stops := w.lead.Query().Stops()
		if len(stops) != 1 || !strings.Contains(x.Message, "probation") {
			t.Errorf("the stops are %v, and the explanation is %q", stops, x.Message)
		}
	}
}

func TestKillersPutNoBystanderOnProbation(t *testing.T) {
	w := handlersSimulation(t, 1, "A", "B")
	w.sdkWorker("w1", 8)
	w.sdkWorker("w2", 8)
	w.submitMany(300, killerOf(300*time.Millisecond), engine.Spec{})
	for range 120 {
		w.submitMany(1, plan{tenant: "B", run: time.Second}, engine.Spec{})
		w.runFor(time.Second)
		for _, stop := range w.lead.Query().Stops() {
			if stop.Tenant != "A" {
				t.Fatalf("after %d crashes, the stops are %v", w.crashed, w.lead.Query().Stops())
			}
		}
	}
	if len(w.lead.Query().Stops()) != 1 {
		t.Error("the killers are not on probation")
	}
}

func TestOneKillerPutsNoOperationOnProbation(t *testing.T) {
	w := handlersSimulation(t, 1, "A")
	w.sdkWorker("w", 4)
	killer := w.submitMany(1, killerOf(time.Second), engine.Spec{})[0]
	for range 300 {
		w.runFor(time.Second)
		if stops := w.lead.Query().Stops(); len(stops) > 0 {
			t.Fatalf("after %d crashes, the stops are %v", w.crashed, stops)
		}
	}
	if got := w.state.Job(killer.id).State; got != engine.Quarantined {
		t.Errorf("the job is %v", got)
	}
}

// killAll starts workers, and kills them as soon as they have their first jobs.
func (w *simulation) killAll(workers, slots int) {
	var doomed []*worker
	for range workers {
		doomed = append(doomed, w.sdkWorker(fmt.Sprint("doomed-", w.pushed), slots))
	}
	w.runFor(time.Second)
	for _, k := range doomed {
		k.unplug()
	}
	w.runFor(35 * time.Second)
}

func TestProbationEnds(t *testing.T) {
	for name, end := range map[string]func(*simulation, *plan){
		"when jobs survive": func(w *simulation, _ *plan) {
			w.sdkWorker("new", 32)
			w.runFor(30 * time.Second)
		},
		"in time": func(w *simulation, _ *plan) {
			w.runFor(probationLapses)
			w.call(&Call{Budgets: &Budgets{}}, nil)
		},
		"by an operator": func(w *simulation, p *plan) {
			w.call(&Call{Budgets: &Budgets{ResumeOperation: w.state.Job(p.id).Spec.Operation}}, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := handlersSimulation(t, 1, "A")
			jobs := w.submitMany(50, plan{tenant: "A", run: time.Hour}, engine.Spec{})
			w.killAll(casualtiesMin, 4)
			if len(w.lead.Query().Stops()) != 1 {
				t.Fatal("the operation is not on probation")
			}

			end(w, jobs[0])
			w.runFor(time.Second)
			if stops := w.lead.Query().Stops(); len(stops) > 0 {
				t.Errorf("the stops are %v, want none", stops)
			}
		})
	}
}

func TestTrialsLeaveWorkersInService(t *testing.T) {
	for _, suspects := range []int{3, 14} {
		w := handlersSimulation(t, 1, "A", "B")
		long := w.submitMany(suspects, plan{tenant: "A", run: 5 * time.Minute}, engine.Spec{})
		w.killAll(1, 24)
		w.killAll(1, 24)

		w.sdkWorker("w1", 8)
		w.sdkWorker("w2", 8)
		for range 60 {
			p := w.submitMany(1, plan{tenant: "B", run: 100 * time.Millisecond}, engine.Spec{})[0]
			w.runFor(time.Second)
			if p.started == 0 {
				t.Fatalf("beside %d suspects, another tenant's job waits", suspects)
			}
		}

		w.runFor(time.Hour)
		for _, p := range long {
			if p.done != 1 {
				t.Errorf("a harmless suspect is %v", w.state.Job(p.id).State)
			}
		}
	}
}
