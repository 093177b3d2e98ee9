package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// A grant that fills a reservation releases the slot that other workers held for it. That slot must
// not wait for another commit.
func TestReleasedHeadroomIsGrantedInTheSameEntry(t *testing.T) {
	w := handlersSimulation(t, 1, "flood")
	w.tenant(tenancy.TenantPolicy{
		Tenant: "reserved", Weight: cell.WeightDefault, Reservation: [2]cell.Rate{2 * cell.Unit},
	})
	w.worker("w", 5, 0).start() // two are reserved, and the last is held
	other := w.worker("x", 4, 0)
	other.offer = []cell.Operation{"other"}
	other.start()
	w.runFor(time.Second)
	flood := w.submitMany(4, plan{tenant: "flood", run: time.Hour}, engine.Spec{})
	w.runFor(time.Minute)
	if w.runningOf("flood") != 2 {
		t.Fatalf("the flood runs %d jobs, want 2", w.runningOf("flood"))
	}
	p := w.submitMany(1, plan{tenant: "reserved", run: time.Hour}, engine.Spec{
		Operation: "other",
	})[0]
	w.runFor(5 * time.Second)
	if p.started == 0 || flood[2].started != p.started {
		t.Errorf("the reserved job starts at %v, and the held job at %v",
			w.since(p.started), w.since(flood[2].started))
	}
}

// Beside long jobs, short ones share the few slots that are held for them. Without prefetch such a
// slot runs one job per commit, so a slower disk makes their queue grow without limit.
func TestInstantJobsKeepUpBesideLongOnes(t *testing.T) {
	for _, workers := range []int{1, 3} {
		w := handlersSimulation(t, 1, "flood", "quiet", "newcomer")
		w.unchecked = true
		w.commit = func() time.Duration { return 5 * time.Millisecond }
		for i := range workers {
			w.worker(fmt.Sprint("w", i), 4, 2).start()
		}
		instant := func() *plan {
			return w.submitMany(1, plan{tenant: "quiet", run: 100 * time.Microsecond},
				engine.Spec{})[0]
		}
		for range 20 {
			instant()
			w.runFor(50 * time.Millisecond)
		}
		w.submitMany(100, plan{tenant: "flood", run: time.Hour}, engine.Spec{Operation: "op"})
		w.runFor(5 * time.Second)
		var jobs []*plan
		var newcomer *plan
		for i := range 1000 {
			jobs = append(jobs, instant())
			w.runFor(4 * time.Millisecond)
			if i == 500 {
				newcomer = w.submitMany(1, plan{tenant: "newcomer", run: time.Millisecond},
					engine.Spec{})[0]
			}
		}
		w.runFor(time.Minute)
		longest := time.Duration(0)
		for _, p := range append(jobs, newcomer) {
			longest = max(longest, p.started.Sub(p.at))
			if p.started == 0 {
				t.Fatalf("%d workers: %s never started", workers, p.name)
			}
		}
		if longest > 50*time.Millisecond {
			t.Errorf("%d workers: a job waited %v", workers, longest)
		}
	}
}
