package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/engine"
)

func TestQuickFailureProvesNoOperation(t *testing.T) {
	w := handlersSimulation(t, 1, "A")
	w.sdkWorker("w", 8)

	failing := plan{tenant: "A", run: time.Millisecond, failures: 1_000}
	job := w.submitMany(1, failing, engine.Spec{})[0]
	w.runFor(5 * time.Second)
	if proven := w.lead.workforce.leases.proven; job.failed == 0 || len(proven) != 0 {
		t.Errorf("after %d failures, the proven operations are %v", job.failed, proven)
	}

	w.submitMany(1, plan{tenant: "A", run: time.Millisecond}, engine.Spec{})
	w.runFor(5 * time.Second)
	if proven := w.lead.workforce.leases.proven; len(proven) != 1 {
		t.Errorf("after a success, the proven operations are %v", proven)
	}
}
