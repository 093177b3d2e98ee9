package engine

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// importBytesMax equals cellserver.ImportBytesMax.
const importBytesMax = 3 << 20

func TestEveryBudgetKeyMigrates(t *testing.T) {
	const now = cell.Instant(1_800_000_000 * time.Second)
	lane := cell.Lane{Tenant: "acme", Class: cell.ClassBatch}
	move := cell.Move{Migration: "m", Attempt: 1}
	policy := tenancy.TenantPolicy{Tenant: "acme", Weight: cell.WeightDefault, Epoch: 1}
	apply := func(s *State, f Fact) {
		t.Helper()
		r := s.Apply(s.Index()+1, &Entry{Time: now, Facts: []Fact{f}}).Results[0]
		if r.Err != nil {
			t.Fatalf("%T: %v", f, r.Err)
		}
	}
	newCell := func() *State {
		s, err := New(DefaultLimits().WithCurrentRules())
		if err != nil {
			t.Fatal(err)
		}
		limit := cell.BudgetLimit{Units: 100, Per: 24 * time.Hour, Scope: cell.BudgetPerKey}
		shares := []budget.Share{{ID: "mail", Limit: limit}}
		apply(s, &BudgetsFact{Version: budget.Version{Changes: 1}, Shares: shares})
		return s
	}
	source, target := newCell(), newCell()
	apply(source, &PolicyFact{Policy: policy})
	for i := range budget.KeysMax {
		account := budget.Account{Budget: "mail", Key: fmt.Sprintf("%036d", i)}
		w := source.Tenant("acme").openAccount(account, nil)
		for age := accountSteps; age > 0; age-- {
			w.Add(now.Add(-time.Duration(age)*time.Hour), 24*time.Hour, 1)
		}
	}
	apply(target, &StageFact{Lane: lane, Policy: policy, Move: move, Epoch: 2})
	apply(source, &TrackFact{Lane: lane, Move: move})
	spec := Spec{Operation: "op", Retry: Retry{AttemptsMax: 1}}
	apply(source, &SubmitFact{ID: cell.JobID{1}, Tenant: "acme", Class: lane.Class, Spec: spec})
	apply(source, &ModeFact{Lane: lane, Mode: cell.ModeFenced, Epoch: 3, Move: move})
	for range 2 { // one chunk for the job, and one for the accounts
		from := target.Lane(lane).Cursor
		records, _, next, err := source.Export(lane, from, 1<<16, 1000)
		if err != nil || len(records.Bytes) == 0 || len(records.Bytes) > importBytesMax {
			t.Fatalf("exported %d bytes: %v", len(records.Bytes), err)
		}
		apply(target, &ImportFact{
			Lane: lane, Move: move, Begin: from, End: next, Records: records.Bytes,
		})
	}
	apply(target, &ModeFact{
		Lane: lane, Mode: cell.ModeOpen, Epoch: 4, Move: move, Share: wholeShare,
	})

	units := int64(0)
	for _, w := range target.Tenant("acme").Spending {
		units += w.Units()
	}
	if want := int64(budget.KeysMax * accountSteps); units != want {
		t.Errorf("%d units arrived, want %d", units, want)
	}
}
