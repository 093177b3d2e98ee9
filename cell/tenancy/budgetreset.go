package tenancy

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// budgetResetPrefix starts the words of [QuotaResets] that reset the tenant's usage of a budget,
// such as budget/llm@1.
const budgetResetPrefix = "budget/"

func budgetResetWord(id cell.BudgetID, at cell.Instant) string {
	return fmt.Sprintf("%s%s@%d", budgetResetPrefix, id, int64(at))
}

// budgets yields the budgets that were reset, each with the time of its last reset.
func (rs QuotaResets) budgets() iter.Seq2[cell.BudgetID, cell.Instant] {
	return func(yield func(cell.BudgetID, cell.Instant) bool) {
		for word := range strings.FieldsSeq(string(rs)) {
			rest, ok := strings.CutPrefix(word, budgetResetPrefix)
			if !ok {
				continue
			}
			id, digits, _ := strings.Cut(rest, "@")
			at, _ := strconv.ParseInt(digits, 10, 64) // budgetResetWord writes a valid number
			if !yield(cell.BudgetID(id), cell.Instant(at)) {
				return
			}
		}
	}
}

// OfBudget returns when the tenant's usage of a budget was last reset, or 0 if it never was.
func (rs QuotaResets) OfBudget(id cell.BudgetID) cell.Instant {
	for other, at := range rs.budgets() {
		if other == id {
			return at
		}
	}
	return 0
}

// BudgetsSince returns the budgets that have a later reset in rs than in old.
func (rs QuotaResets) BudgetsSince(old QuotaResets) (ids []cell.BudgetID) {
	for id, at := range rs.budgets() {
		if at > old.OfBudget(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// WithBudget returns rs after a reset of a budget at now. It drops the budgets that no longer
// exist, which limits its size.
func (rs QuotaResets) WithBudget(
	now cell.Instant, id cell.BudgetID, exists func(cell.BudgetID) bool,
) QuotaResets {
	words := slices.DeleteFunc(strings.Fields(string(rs)), func(word string) bool {
		return strings.HasPrefix(word, budgetResetPrefix)
	})
	for other, at := range rs.budgets() {
		if other != id && exists(other) {
			words = append(words, budgetResetWord(other, at))
		}
	}
	words = append(words, budgetResetWord(id, max(now, rs.OfBudget(id)+1)))

	slices.Sort(words)
	return QuotaResets(strings.Join(words, " "))
}
