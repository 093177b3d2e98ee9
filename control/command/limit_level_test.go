package command

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// A new tenant limit gets a row for its term, and one for its bit in observe mode.
func TestLimitsNeedTheirLevel(t *testing.T) {
	for _, test := range []struct {
		term  tenancy.Term
		value int64
		want  int
	}{
		{tenancy.TermObserve, 1 << tenancy.LimitDeadline, cell.Level4},
		{tenancy.TermOperationsMax, 1, cell.Level5},
	} {
		var changes tenancy.TermChanges
		changes[test.term-1] = &test.value
		policy := tenancy.TenantPolicy{Terms: changes.Onto(tenancy.Terms{})}

		for _, c := range []Command{
			CreateTenant{Values: policy},
			UpdateTenant{Terms: changes},
			Declare{Plans: []PlanSpec{{Policy: policy}}},
			Declare{Tenants: []MemberSpec{{Policy: policy}}},
		} {
			if got, _ := Level(c); got != test.want {
				t.Errorf("%s with %v needs level %d, want %d", Name(c), policy.Terms, got, test.want)
			}
		}
	}
}
