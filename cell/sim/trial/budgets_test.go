package trial

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func TestBudgetsAreTried(t *testing.T) {
	llm, err := cell.NewBudget("llm", "1000 tokens/s", map[string]int32{"agent": 1000}, nil)
	if err != nil {
		t.Fatal(err)
	}
	x := New(Config{
		Budgets:  []cell.Budget{llm},
		Policies: map[cell.TenantID]tenancy.TenantPolicy{"barred": {Budgets: tenancy.None}},
	})
	var recording flight.Builder
	recording.Advance(flight.Position{Index: 1, At: cell.Instant(time.Hour)})
	for job := range uint64(11) {
		e := flight.Event{Kind: flight.Arrival, Job: job}
		e.Lane, e.Operation = cell.Lane{Tenant: "acme", Class: cell.ClassBatch}, "agent"
		if job == 0 {
			e.Lane.Tenant, e.Budgets = "barred", "llm=1"
		}
		recording.Add(&e)
		e.Kind = flight.End
		e.Flags = flight.Final
		e.Ran = time.Millisecond
		e.Amount = 3000
		e.Budgets = ""
		recording.Add(&e)
	}
	if err := recording.Seal().Events(func(e *flight.Event) { x.Add("a", e) }); err != nil {
		t.Fatal(err)
	}
	r := x.Report()
	if r.Refused != 1 || r.Hit[0].Limits["budgets"] != 1 {
		t.Errorf("%+v", r)
	}
	// Ten jobs of 3,000 tokens start three seconds apart.
	if len(r.Delayed) != 1 || r.Delayed[0].Delayed != 9 ||
		int(r.Delayed[0].LongestSeconds+0.5) != 27 {
		t.Errorf("%+v", r.Delayed)
	}
}
