package migrate

import (
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func TestLimitsWarning(t *testing.T) {
	type move struct {
		Record
		policy  tenancy.TenantPolicy
		budgets []cell.Budget
	}
	own := cell.Budget{ID: "mail", Limit: cell.BudgetLimit{Scope: cell.BudgetPerTenant}}

	for name, c := range map[string]struct {
		edit func(*move)
		want string // empty for no warning
	}{
		"a cap":        {func(*move) {}, "30s, each class will have half of the tenant's running cap;"},
		"a cap of one": {func(m *move) { m.policy.RunningMax = 1 }, ""},
		"a whale":      {func(m *move) { m.Reason = "whale" }, ""},
		"no canary":    {func(m *move) { m.Options.CanaryTime = 0 }, ""},
		"cut over":     {func(m *move) { m.State = CutOver }, ""},
		"manual":       {func(m *move) { m.Options = Options{Manual: true} }, "until the second"},
		"a rate limit": {func(m *move) { m.policy.Terms.Set(tenancy.TermSubmitRate, 9) }, "submit rate"},
		"shared budgets": {func(m *move) {
			m.budgets = []cell.Budget{{ID: "db"}, {ID: "sms", Reservations: "acme=4"}}
		}, "cap, reservation in budget sms;"},
		"many budgets": {
			func(m *move) { m.budgets = slices.Repeat([]cell.Budget{own}, 50) }, "mail, and 47 more;",
		},
	} {
		m := move{Record: reach(t, DefaultOptions(), inState(Ready)).r}
		m.policy = tenancy.TenantPolicy{Tenant: "acme", RunningMax: 4}
		c.edit(&m)

		got := ""
		for _, g := range LimitsWarning(&m.Record, &m.policy, m.budgets) {
			got += g.Evidence
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
