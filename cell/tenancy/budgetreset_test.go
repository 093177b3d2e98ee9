package tenancy

import (
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
)

func TestBudgetResets(t *testing.T) {
	const before QuotaResets = "budget/deleted@1 budget/llm@9 budget/sms@2 jobs/day/@3"
	exists := func(id cell.BudgetID) bool { return id != "deleted" }

	after := before.WithBudget(5, "llm", exists) // the clock has gone back
	if want := QuotaResets("budget/llm@10 budget/sms@2 jobs/day/@3"); after != want {
		t.Errorf("the resets are %q, want %q", after, want)
	}
	if got, want := after.BudgetsSince(before), []cell.BudgetID{"llm"}; !slices.Equal(got, want) {
		t.Errorf("the new resets are %v, want %v", got, want)
	}
	if got := after.With(20, "", QuotaFilter{}).OfBudget("llm"); got != 10 {
		t.Errorf("after a reset of the quotas, the budget's reset is at %d, want 10", got)
	}
}
