package migrate

import (
	"fmt"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// budgetsNamedMax limits the budgets that a warning names. It counts the others.
const budgetsNamedMax = 3

// LimitsWarning returns a warning that names the limits that the first canary halves. It returns
// nothing for an automatic move, or if the tenant has no such limit, or will be split only briefly
// or no longer.
func LimitsWarning(r *Record, p *tenancy.TenantPolicy, budgets []cell.Budget) []Gate {
	automatic := r.Together() || (r.Reason == reasonWhale && !r.Options.Manual)
	brief := r.Options.CanaryTime == 0 && !r.Options.Manual
	over := r.HasLeft() || r.State > Ramping
	limits := append(halvedLimits(p), halvedBudgets(p, budgets)...)
	if automatic || brief || over || len(limits) == 0 {
		return nil
	}

	length := "for about " + cell.FormatDuration(r.Options.CanaryTime)
	remedy := "start the migration with a lower --canary-time"
	if r.Options.FirstCanaryCounts() {
		length = "for up to " + cell.FormatDuration(canaryExtension*r.Options.CanaryTime)
	}
	if r.Options.Manual {
		length = "until the second switch"
		remedy += ", and allow both switches promptly"
	}
	return []Gate{warn(GateLimits,
		"%s, each class will have half of the tenant's %s; to shorten that, %s",
		length, strings.Join(limits, ", "), remedy)}
}

// halvedLimits names the limits that [Split] or the cells' admission control divide.
func halvedLimits(p *tenancy.TenantPolicy) (names []string) {
	add := func(name string, set bool) {
		if set {
			names = append(names, name)
		}
	}

	add("submit rate", p.Terms.Of(tenancy.TermSubmitRate) > 0)
	add("submit cost rate", p.Terms.Of(tenancy.TermSubmitCostRate) > 0)
	add("remaining quota", p.Quotas != "")
	add("running cap", p.RunningMax > 1) // each cell gets at least 1
	add("start rate", p.Starts.Jobs > 1)
	add("unreserved compute limit", p.Limit > 0)
	add("credit", p.Credit.Max > 0)
	return names
}

// halvedBudgets names the budgets in which the tenant has a limit or a reservation of its own.
func halvedBudgets(p *tenancy.TenantPolicy, budgets []cell.Budget) (names []string) {
	for _, b := range budgets {
		usable := b.Operations != "" || p.Budgets.Allows(string(b.ID))
		switch {
		case usable && b.Limit.Scope != cell.BudgetShared:
			names = append(names, "budget "+string(b.ID))
		case b.Reservations.Of(string(p.Tenant)) > 0:
			names = append(names, "reservation in budget "+string(b.ID))
		}
	}

	if more := len(names) - budgetsNamedMax; more > 0 {
		return append(names[:budgetsNamedMax], fmt.Sprintf("and %d more", more))
	}
	return names
}
