package compare

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/e2e/ledger"
)

// A Party is one tenant, or all tenants that have the same traits. One failed job is chance for a
// small tenant, but not if each of twelve such tenants has one.
type Party []ledger.Fare

// groups divides the tenants by their traits.
func groups(fares []ledger.Fare) []Party {
	var all []Party
	for _, f := range fares {
		i := slices.IndexFunc(all, func(p Party) bool { return slices.Equal(p[0].Traits, f.Traits) })
		if i < 0 {
			all = append(all, Party{f})
		} else {
			all[i] = append(all[i], f)
		}
	}
	return all
}

// parties returns every group of several tenants, and every single tenant.
func parties(fares []ledger.Fare) []Party {
	all := slices.DeleteFunc(groups(fares), func(p Party) bool { return len(p) == 1 })
	for _, f := range fares {
		all = append(all, Party{f})
	}
	return all
}

// String names the party, and is the same in every run of a plan.
func (p Party) String() string {
	traits := strings.Join(p[0].Traits, ", ")
	if len(p) == 1 {
		return fmt.Sprintf("%s (%s)", p[0].Tenant, traits)
	}
	return fmt.Sprintf("the group of %d tenants from %s (%s)", len(p), p[0].Tenant, traits)
}

func (p Party) sum(of func(ledger.Fare) int) int {
	total := 0
	for _, f := range p {
		total += of(f)
	}
	return total
}

func (p Party) jobs() int { return p.sum(func(f ledger.Fare) int { return f.Jobs }) }

func (p Party) wasted() int { return p.sum(func(f ledger.Fare) int { return f.Wasted }) }

func (p Party) waits() ledger.Waits {
	var all ledger.Waits
	for _, f := range p {
		all = append(all, f.Waits...)
	}
	return all
}
