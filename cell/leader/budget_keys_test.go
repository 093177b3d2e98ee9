package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/e2e/testenv"
)

func TestFullKeyTableLiftsNoLimit(t *testing.T) {
	testenv.NeedFull(t, "it fills a budget's key table")
	const extra = 50
	w := meteredSimulation(t, "1/m per key")
	w.worker("one", 64, 0).start()
	submit := func(keys int) (last *plan) {
		jobs := providerCalls(keys, "a", nil)
		for i := range jobs {
			jobs[i].spec.Budgets = cell.Units(fmt.Sprintf("sms/k%d=1", i))
		}
		return w.submit(jobs...)[keys-1]
	}
	waiting := submit(budget.KeysMax + extra)
	w.runFor(15 * time.Second)
	submit(extra)
	w.runFor(time.Second)
	w.failOver()
	w.runFor(10 * time.Second)
	if len(w.starts) != budget.KeysMax {
		t.Fatalf("%d jobs started, want %d", len(w.starts), budget.KeysMax)
	}
	if x, _ := w.lead.Query().Explain(w.now, "a", waiting.id); x.Reason != cause.Budget {
		t.Errorf("a job with a new key is explained as %+v", x)
	}
	w.runFor(45 * time.Second)
	if want := budget.KeysMax + 2*extra; len(w.starts) != want {
		t.Errorf("%d jobs started after the period, want %d", len(w.starts), want)
	}
}
