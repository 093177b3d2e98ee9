package leader

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// ownWorker starts a tenant's own worker. Its polls outlast the test, so that a new poll cannot
// hide a missed wake-up.
func (w *simulation) ownWorker(tenant cell.TenantID, slots int) *worker {
	k := w.worker(fmt.Sprint("own", len(w.workers)), slots, 0)
	k.id.Tenant = tenant
	k.wait = time.Hour
	return k.start()
}

func TestOtherTenantsJobsVisitNoIdlePoll(t *testing.T) {
	w := handlersSimulation(t, 1, "idle", "finished", "running", "other")
	for _, tenant := range []cell.TenantID{"idle", "finished", "running"} {
		w.ownWorker(tenant, 2)
		w.ownWorker(tenant, 2)
	}
	w.runFor(time.Second)

	w.submitMany(1, plan{tenant: "finished", run: time.Millisecond}, engine.Spec{})
	w.submitMany(1, plan{tenant: "running", run: time.Hour}, engine.Spec{})
	w.submitMany(1, plan{tenant: "other"}, engine.Spec{})
	w.runFor(time.Second)

	if awake := len(w.lead.core.privatePolls.awake); awake != 0 || len(w.starts) != 2 {
		t.Errorf("%d polls are awake after %d starts, want 0 after 2", awake, len(w.starts))
	}
}

func TestWokenPollsKeepTheirOrder(t *testing.T) {
	w := handlersSimulation(t, 1, "a", "b", "c")
	var want []string
	for _, tenant := range []cell.TenantID{"b", "a", "c", "a", "b", "c"} {
		want = append(want, w.ownWorker(tenant, 1).id.Name)
		w.runFor(time.Second)
	}

	for _, tenant := range []cell.TenantID{"c", "a", "b"} {
		w.submitMany(2, plan{tenant: tenant, run: time.Hour}, engine.Spec{})
	}
	w.runFor(time.Second)

	var got []string
	for _, s := range w.starts {
		got = append(got, s.worker.id.Name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the jobs went to %v, want %v", got, want)
	}
}

// One of acme's workers runs a job that will fail, and the other is idle. Each event must lead to a
// start on the idle worker, whose poll is the oldest.
func TestIdlePollWakesHoweverAJobBecomesReady(t *testing.T) {
	keyed := engine.Spec{Keys: []cell.ConcurrencyKey{{Key: "k", Max: 1}}}
	for name, event := range map[string]func(w *simulation, busy *worker){
		"a submission": func(w *simulation, _ *worker) {
			w.submitMany(1, plan{tenant: "acme"}, engine.Spec{})
		},
		"a delay ends": func(w *simulation, _ *worker) {
			w.submitMany(1, plan{tenant: "acme"}, engine.Spec{NotBefore: w.now.Add(time.Second)})
		},
		"a retry is due":  func(w *simulation, _ *worker) { w.runFor(5 * time.Minute) },
		"a lease expires": func(_ *simulation, busy *worker) { busy.kill() },
		"a concurrency key is released": func(w *simulation, _ *worker) {
			w.submitMany(1, plan{tenant: "acme"}, keyed)
			w.call(&Call{Cancel: &Cancel{Tenant: "acme", JobID: w.order[0].id}}, nil)
		},
		"a retried job's last attempt stops": func(w *simulation, _ *worker) {
			w.call(&Call{Cancel: &Cancel{Tenant: "acme", JobID: w.order[0].id}}, func() {
				w.call(&Call{Retry: &Retry{Tenant: "acme", JobID: w.order[0].id}}, nil)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := handlersSimulation(t, 1, "acme", "other")
			busy, idle := w.ownWorker("acme", 1), w.ownWorker("acme", 1)
			busy.prompt = true
			w.submitMany(1, plan{tenant: "acme", run: 5 * time.Minute, failures: 1}, keyed)
			w.submitMany(1, plan{tenant: "other"}, engine.Spec{})
			w.runFor(time.Second)

			event(w, busy)
			w.runFor(2 * time.Minute)
			if len(w.starts) != 2 || w.starts[1].worker != idle {
				t.Errorf("%d jobs started, want a second one on the idle worker", len(w.starts))
			}
		})
	}
}
