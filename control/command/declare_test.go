package command

import (
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func declareCorpus() map[string]Command {
	p := tenancy.TenantPolicy{Organization: "o", Weight: 2000, Quotas: "jobs=1,per=day"}
	p.Terms.Set(tenancy.TermRetention, 3600)
	own := p.Custom().With(tenancy.SettingLimit)
	change := PlanChange{ID: new(tenancy.PlanID("p")), Inherit: own}
	return map[string]Command{
		"update-tenant-plan": UpdateTenant{Tenant: "a", Plan: change, Time: 1},
		"apply-budgets": Declare{
			Budgets: []cell.Budget{{
				ID: "sms", Limit: cell.BudgetLimit{Units: 9, Per: 1e9, Noun: "calls"},
				Operations: "op=2", Reservations: "a=3",
			}},
			DeleteBudgets: []cell.BudgetID{"db"}, Time: 1,
		},
		"divide-budgets": DivideBudgets{
			Version:   budget.Version{Restores: 1, Changes: 2},
			Divisions: []Division{{"sms", []budget.Part{{Cell: "c", Share: 3, Held: 4}}}}, Time: 1,
		},
		"apply": Declare{
			Plans:         []PlanSpec{{ID: "p", DisplayName: "P", Default: true, Policy: p}},
			Cells:         []UpdateCell{{Cell: "c", Hand: new(0), Time: 1}},
			Organizations: []MemberSpec{{ID: "o", Plan: "p"}},
			Tenants:       []MemberSpec{{ID: "a", Plan: "p", Overrides: own, Policy: p}},
			Homes:         []Assign{{Tenant: "a", Cell: "c", Time: 1}},
			DeletePlans:   []tenancy.PlanID{"q"}, DeleteCells: []cell.ID{"d"}, Time: 1,
		},
	}
}

// The audit log's hash chain covers this text, so it must never change.
func TestDeclareRecords(t *testing.T) {
	const want = `[{set-plan p default=true organization=o weight=2 quotas="jobs=1,per=day" ` +
		`retention=1h display_name="P"} {update-cell c hand=0} {delete-plan q } {delete-cell d } ` +
		`{set-organization o plan=p} {set-tenant a plan=p organization=o weight=2 limit=none ` +
		`quotas="jobs=1,per=day" retention=1h}]`
	if got := fmt.Sprint(Records(declareCorpus()["apply"])); got != want {
		t.Error(got)
	}
}
