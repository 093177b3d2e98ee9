package state

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
)

// naivePlans is a model that stores plans and overrides as text, and merges them on every read.
type naivePlans struct {
	values map[string]map[string]string // of plans, organizations and tenants, by id
	plan   map[string]tenancy.PlanID    // of organizations and tenants
}

func (n naivePlans) policy(id string) tenancy.TenantPolicy {
	all := map[string]string{}
	maps.Copy(all, n.values[string(n.plan[id])])
	maps.Copy(all, n.values[id])
	p, _, _ := tenancy.AllSettings.Parse(all)
	return p
}

// draw draws a command and applies it to n.
func (n naivePlans) draw(t *rapid.T) command.Declare {
	pick := func(from ...string) string { return rapid.SampledFrom(from).Draw(t, "pick") }
	values := rapid.MapOf(
		rapid.SampledFrom([]string{"weight", "limit", "reservation.batch"}),
		rapid.SampledFrom([]string{"0", "1", "2", "9"}))
	c := command.Declare{Time: 1}
	for _, id := range []string{"p", "q", "o", "a", "b", "c"} {
		if pick("skip", "skip", "set") == "skip" {
			continue
		}
		n.values[id] = values.Draw(t, id)
		p, given, _ := tenancy.AllSettings.Parse(n.values[id])
		if id == "p" || id == "q" {
			plan := command.PlanSpec{
				ID: tenancy.PlanID(id), Policy: p, Default: pick("", "y") != "",
			}
			c.Plans = append(c.Plans, plan)
			continue
		}
		n.plan[id] = tenancy.PlanID(pick("p", "q", ""))
		m := command.MemberSpec{ID: id, Plan: n.plan[id], Overrides: given, Policy: p}
		if id == "o" {
			c.Organizations = append(c.Organizations, m)
		} else {
			m.Policy.Organization = cell.OrganizationID(pick("", "o"))
			c.Tenants = append(c.Tenants, m)
		}
	}
	if pick("", "", "", "delete") != "" {
		c.DeletePlans = []tenancy.PlanID{"q"}
	}
	return c
}

// A member has its plan's values and its overrides, in any order of declarations, and cells receive
// every change. Rejections and dry runs change nothing, and a snapshot loses nothing.
func TestPlansAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, model := New(), naivePlans{map[string]map[string]string{}, map[string]tenancy.PlanID{}}
		for range 15 {
			next := naivePlans{maps.Clone(model.values), maps.Clone(model.plan)}
			c, before := next.draw(t), s.View()
			hash := before.Hash()
			tried, _ := before.Try(c)
			r := s.Apply(s.Index()+1, c)
			if before.Hash() != hash || tried.Hash() != s.View().Hash() || s.check() != nil {
				t.Fatalf("an old view changed or the dry run differs (error: %v)", s.check())
			}
			if r.Refused == nil {
				model = next
			}
			for id := range model.plan {
				row, _ := s.View().Tenant(cell.TenantID(id))
				old, _ := before.Tenant(row.ID())
				if row.Policy != old.Policy && !slices.Contains(r.Declared.Tenants, row.ID()) {
					t.Fatalf("the cell of %s is not notified", id)
				}
				if o, ok := s.View().Organization(cell.OrganizationID(id)); ok {
					row.Policy = o.Policy.Values()
				}
				if differ := row.Policy.Differences(model.policy(id)); differ != 0 {
					t.Fatalf("%s differs in %v after %v", id, differ.Names(), r.Refused)
				}
			}
			var saved bytes.Buffer
			_, err := s.View().WriteTo(&saved)
			if err == nil {
				s, err = Restore(&saved)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	})
}
