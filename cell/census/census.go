// Package census counts the active tenants, and those among them that are late or cannot submit. If
// those are the majority, the health summary is not green, whoever is responsible. See
// [Census.MostAffected].
//
// Each cell's leader counts its own tenants, and a gateway adds the cells up. A cell alone cannot
// judge a cluster, because the few tenants that are at their limits may all be in that cell.
package census

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	// Window is how long a tenant stays active after its last job.
	Window = time.Minute
	// RejectionWindow is the same for a rejection. It is longer, because a client of a paused tenant
	// is told to retry after a minute.
	RejectionWindow = 75 * time.Second
	// ExamplesMax limits the tenants that a group names.
	ExamplesMax = 5
)

// Census is the count of a cell or a cluster. Its size does not depend on the number of tenants.
type Census struct {
	Active int64
	// Groups holds the affected tenants, largest group first. Each tenant is in one.
	Groups []Group
}

// Trouble is what keeps a tenant from being served.
type Trouble struct {
	// Rejected is set if the tenant cannot submit. Otherwise its jobs are late.
	Rejected bool
	// Reason is that of the rejection or the delay.
	Reason string
	// OwnLimit is set if the tenant's own flood would have the same effect.
	OwnLimit bool
	Since    cell.Instant
	// In a group, these are empty unless all of its tenants have the same.
	Plan, ConcurrencyKey, Operation string
}

// Group counts the tenants whose trouble has the same reason.
type Group struct {
	Trouble

	Tenants  int64
	Examples []Example // ordered by tenant
}

// Example is one tenant of a group.
type Example struct {
	Tenant cell.TenantID // empty for the submissions that named no valid tenant
	Cell   cell.ID       // empty in a cell's own count
	// Detail is the message of a rejection.
	Detail string
}

// Add counts affected tenants, which Active must include. It keeps no reference to the examples.
func (c *Census) Add(t Trouble, tenants int64, examples ...Example) {
	i := slices.IndexFunc(c.Groups, func(g Group) bool {
		return g.Rejected == t.Rejected && g.Reason == t.Reason
	})
	if i < 0 {
		i, c.Groups = len(c.Groups), append(c.Groups, Group{Trouble: t})
	}

	g := &c.Groups[i]
	g.Tenants += tenants
	g.Since = min(g.Since, t.Since)
	g.Plan, g.Operation = common(g.Plan, t.Plan), common(g.Operation, t.Operation)
	g.ConcurrencyKey = common(g.ConcurrencyKey, t.ConcurrencyKey)

	g.Examples = append(g.Examples, examples...)
	slices.SortFunc(g.Examples, func(a, b Example) int { return cmp.Compare(a.Tenant, b.Tenant) })
	g.Examples = g.Examples[:min(len(g.Examples), ExamplesMax)]

	slices.SortFunc(c.Groups, func(a, b Group) int {
		return cmp.Or(cmp.Compare(b.Tenants, a.Tenants), cmp.Compare(a.Reason, b.Reason))
	})
}

func common(a, b string) string {
	if a != b {
		return ""
	}
	return a
}

// Affected returns the numbers of tenants that are late, and that cannot submit.
func (c *Census) Affected() (late, rejected int64) {
	for _, g := range c.Groups {
		if g.Rejected {
			rejected += g.Tenants
		} else {
			late += g.Tenants
		}
	}
	return late, rejected
}

// MostAffected reports whether over half of the active tenants are late or cannot submit. One tenant
// at its own limit is never enough, because that is how a flood looks when nobody else is active.
//
// The alert FairleadMostTenantsAffected repeats this rule.
func (c *Census) MostAffected() bool {
	late, rejected := c.Affected()
	loneFlood := late+rejected == 1 && c.Groups[0].OwnLimit
	return 2*(late+rejected) > c.Active && !loneFlood
}

// Forget removes a deleted tenant's name. Copies of c are not changed.
func (c *Census) Forget(id cell.TenantID) {
	c.Groups = slices.Clone(c.Groups)
	for i, g := range c.Groups {
		c.Groups[i].Examples = slices.DeleteFunc(slices.Clone(g.Examples),
			func(e Example) bool { return e.Tenant == id })
	}
}
