package tenancy

import (
	"slices"
	"strings"
	"unicode"

	"github.com/fairlead/fairlead/cell"
)

// BudgetList lists the budgets that a tenant's jobs may name, as sorted, comma-separated IDs. The
// zero value allows all budgets, and [None] allows none.
type BudgetList string

// allBudgets is the text of the zero BudgetList.
const allBudgets = "all"

// ParseBudgetList reads "all", "none", or ids with commas or spaces between them. Like every
// setting it reads "0" as no restriction. It returns a *[cell.FieldError] naming field.
func ParseBudgetList(field, text string) (BudgetList, error) {
	ids := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	slices.Sort(ids)
	ids = slices.Compact(ids)
	const remedy = "give budget ids such as sms,orders-db, or all, or none"
	if len(ids) == 0 || len(ids) > cell.BudgetsMax {
		return "", cell.Invalidf(field, remedy,
			"has %d budgets, outside 1 to %d", len(ids), cell.BudgetsMax)
	}
	if len(ids) == 1 && (ids[0] == allBudgets || ids[0] == "0") {
		return "", nil
	}

	for _, id := range ids {
		if len(ids) > 1 && (id == allBudgets || id == None) {
			return "", cell.Invalidf(field, remedy, "has %s beside other ids", id)
		}
		if err := cell.CheckID(field, id); err != nil {
			return "", err
		}
	}
	return BudgetList(strings.Join(ids, ",")), nil
}

// String returns the text that [ParseBudgetList] reads as l.
func (l BudgetList) String() string {
	if l == "" {
		return allBudgets
	}
	return string(l)
}

// Allows reports whether a job may name the budget.
func (l BudgetList) Allows(id string) bool {
	if l == "" || l == None {
		return l == ""
	}
	for allowed := range strings.SplitSeq(string(l), ",") {
		if allowed == id {
			return true
		}
	}
	return false
}

func parseBudgetIDs(field, text string) (string, error) {
	list, err := ParseBudgetList(field, text)
	return string(list), err
}
