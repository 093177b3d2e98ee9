package reconcile

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement"
)

// FindingStranger reports a tenant that a migration has taken, or is taking, into another tenant's
// dedicated cell. It is only a warning, because an operator may do that on purpose.
const FindingStranger placement.FindingKind = "stranger"

// strangersMax limits the findings of [Strangers].
const strangersMax = 100

// Strangers returns the strangers among the migrating tenants. Placement judges a tenant's cell only
// once its migration has ended, which by default is a day after the tenant has arrived.
func Strangers(v state.View) (found []placement.Finding) {
	for m := range v.LiveMigrations() {
		turnedBack := m.State >= migrate.Aborting
		if turnedBack {
			continue
		}

		if text := Stranger(v, m.Tenant, m.Target); text != "" {
			found = append(found, placement.Finding{
				Kind: FindingStranger, Cell: m.Target, Tenant: m.Tenant, Text: text,
			})
		}
		if len(found) == strangersMax {
			break
		}
	}
	return found
}

// Stranger returns a warning if a cell is dedicated to others than the tenant and its organization,
// and "" otherwise. A spare has no owner yet, so nobody is a stranger there.
func Stranger(v state.View, id cell.TenantID, target cell.ID) string {
	c, _ := v.Cell(target)
	tenant, _ := v.Tenant(id)
	if c.Kind != placement.KindDedicated || tenant.Rules.Cell == target {
		return ""
	}

	organization := tenant.Policy.Organization
	labeledFor := cell.OrganizationID(labelOf(c, placement.LabelOrganization))
	if organization != "" && organization == labeledFor {
		return ""
	}

	owners := dedicatedTo(v, c)
	related := slices.ContainsFunc(owners, func(owner cell.TenantID) bool {
		t, _ := v.Tenant(owner)
		return owner == id || (organization != "" && t.Policy.Organization == organization)
	})

	var owner string
	switch {
	case related:
		return ""
	case labeledFor != "":
		owner = "the organization " + string(labeledFor)
	case len(owners) > 0:
		owner = string(owners[0])
	default:
		return ""
	}
	return fmt.Sprintf("%s is dedicated to %s; if %s belongs there too, run %s", target, owner, id,
		display.Command("tenant update", string(id), display.Flag("cell", string(target))))
}

// dedicatedTo returns the tenants that a cell is labeled for or claimed by. A cell with neither
// belongs to the tenants that are pinned to it.
func dedicatedTo(v state.View, c state.Cell) (owners []cell.TenantID) {
	for _, id := range []cell.TenantID{cell.TenantID(labelOf(c, placement.LabelTenant)), c.ClaimedBy} {
		if id != "" {
			owners = append(owners, id)
		}
	}
	if len(owners) > 0 || labelOf(c, placement.LabelOrganization) != "" {
		return owners
	}

	return slices.DeleteFunc(v.TenantsIn(c.ID), func(id cell.TenantID) bool {
		t, _ := v.Tenant(id)
		return t.Rules.Cell != c.ID
	})
}

// labelOf returns the value of a cell's label, or "".
func labelOf(c state.Cell, key string) string {
	for _, l := range c.Labels {
		if l.Key == key {
			return l.Value
		}
	}
	return ""
}
