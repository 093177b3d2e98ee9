package manifest

import (
	"fmt"
	"maps"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
)

func budgetIDs(v state.View) []string {
	return idsOf(v.Budgets(""), func(b state.Budget) cell.BudgetID { return b.ID })
}

func currentBudget(v state.View, id string) (fields, bool) {
	b, ok := v.Budget(cell.BudgetID(id))
	if !ok {
		return nil, false
	}
	return BudgetFields(b.Budget), true
}

// BudgetFields returns the manifest fields that describe b.
func BudgetFields(b cell.Budget) map[string]string {
	return fields{
		policy.FieldLimit: b.Limit.String(), policy.FieldOperations: string(b.Operations),
		policy.FieldReservations: string(b.Reservations),
	}
}

func readBudget(in *input) (fields, func(*command.Declare)) {
	o := policy.Object{ID: in.id, Fields: map[string]string{}}
	names := []string{policy.FieldLimit, policy.FieldOperations, policy.FieldReservations}
	for _, name := range names {
		o.Fields[name] = in.text(name)
	}
	b, err := o.Budget()
	in.note(err)
	for _, name := range slices.Sorted(maps.Keys(in.fields)) {
		in.note(fmt.Errorf("%.40q is not a budget field: remove it", name))
	}
	return BudgetFields(b), func(c *command.Declare) { c.Budgets = append(c.Budgets, b) }
}

func removeBudget(c *command.Declare, id string) {
	c.DeleteBudgets = append(c.DeleteBudgets, cell.BudgetID(id))
}
