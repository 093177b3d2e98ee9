package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
)

func withBudget(t *testing.T) *state.State {
	s := platform(t)
	if _, err := apply(t, s, "budgets: [{id: sms, limit: 100/s, operations: [a, b]}]"); err != nil {
		t.Fatal(err)
	}
	return s
}

func budgetsOf(n int, fields string) string {
	text := "budgets:\n"
	for i := range n {
		text += fmt.Sprintf("- {id: b%d, %s}\n", i, fields)
	}
	return text
}

func TestDecideBudgets(t *testing.T) {
	for name, c := range map[string]struct{ text, prune, want string }{
		"equivalent spelling": {
			"budgets: [{id: sms, limit: 100/1s, operations: {b: 1, a: 1}}]", "", "[] <nil>",
		},
		"as get prints it": {
			"{kind: budget, id: sms, limit: 5/s, cells: [{cell: a}], createTime: x}", "",
			"{limit 100/s 5/s} {operations a=1\nb=1 }",
		},
		"pruned":   {"budgets: []", "budget", "[{delete budget sms []}]"},
		"no limit": {"budgets: [{id: db}]", "", "m:1: budget db: limit"},
		"too wide": {
			"budgets: [{id: db, limit: 2, operations: {a: 3}}]", "", "outside 1 to 2",
		},
		"no number": {
			"budgets: [{id: db, limit: 2, operations: {a: x}}]", "", "not a whole number",
		},
		"unknown field": {"budgets: [{id: db, limit: 2, weight: 1}]", "", "weight"},
		"four on one":   {budgetsOf(3, "limit: 1, operations: [a]"), "", "<nil>"},
		"five on one":   {budgetsOf(4, "limit: 1, operations: [a]"), "", "in 5 budgets"},
		"at the limit":  {budgetsOf(99, "limit: 1"), "", "<nil>"},
		"one more":      {budgetsOf(100, "limit: 1"), "", "budgets_max"},
		"replacing one": {budgetsOf(100, "limit: 1"), "budget", "<nil>"},
	} {
		o, err := apply(t, withBudget(t), c.text, c.prune)
		if got := fmt.Sprintln(o.Changes, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestSharesStayWithinTheLimit(t *testing.T) {
	s := withBudget(t)
	divide := func(version budget.Version, a, b int64) error {
		parts := []budget.Part{{Cell: "a", Share: a, Held: a}, {Cell: "b", Share: b, Held: b}}
		return s.Apply(s.Index()+1, command.DivideBudgets{
			Version: version, Divisions: []command.Division{{Budget: "sms", Parts: parts}}, Time: 1,
		}).Refused
	}
	first := s.View().BudgetsVersion()
	if divide(first, 90, 11) == nil || divide(first, 90, 10) != nil {
		t.Fatal("shares above the limit were accepted, or shares within it rejected")
	}
	if err := divide(first, 10, 90); !errors.Is(err, state.ErrBudgetsChanged) {
		t.Errorf("a division of an earlier version: %v", err)
	}
	if _, err := apply(t, s, "budgets: [{id: sms, limit: 50/s}]"); err != nil {
		t.Fatal(err)
	}
	var snapshot bytes.Buffer
	_, _ = s.View().WriteTo(&snapshot)
	restored, err := state.Restore(&snapshot)
	if err != nil || restored.View().BudgetsVersion() != s.View().BudgetsVersion() {
		t.Fatal(err)
	}
	want := []budget.Part{{Cell: "a", Share: 45, Held: 90}, {Cell: "b", Share: 5, Held: 10}}
	if b, _ := restored.View().Budget("sms"); !slices.Equal(b.Parts, want) {
		t.Errorf("half the limit has the parts %v", b.Parts)
	}
}
