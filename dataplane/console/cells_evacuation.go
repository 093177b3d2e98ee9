package console

import (
	"slices"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// evacuations holds the cells that are being evacuated, those that still have tenants first. Pages
// show each as one operation, in place of its many migrations.
type evacuations []*pb.Cell

func evacuationsOf(cells []*pb.Cell) evacuations {
	var busy, empty evacuations
	for _, c := range cells {
		switch e := c.GetEvacuation(); {
		case e.GetTenantsLeft() > 0:
			busy = append(busy, c)
		case e != nil:
			empty = append(empty, c)
		}
	}
	return append(busy, empty...)
}

// include reports whether a migration is part of one of the evacuations.
func (all evacuations) include(m *pb.Migration) bool {
	return slices.ContainsFunc(all, func(c *pb.Cell) bool { return c.GetName() == m.GetSource() })
}

// underWay reports whether any of the cells still has tenants.
func (all evacuations) underWay() bool {
	return len(all) > 0 && all[0].GetEvacuation().GetTenantsLeft() > 0
}

// summary describes the first evacuation in detail, and mentions the others.
func (all evacuations) summary() summary {
	name, e := all[0].GetName(), all[0].GetEvacuation()
	v := summary{
		Mark: "Evacuating", Headline: name + " is being evacuated.",
		Lead: problem.EvacuationText(e) + ".",
	}
	if e.GetTenantsLeft() == 0 {
		v.Mark, v.Headline = "Evacuated", name+" has been evacuated."
	}

	for _, o := range e.GetObstacles() {
		v.Tone = toneWarn
		v.Gaps = append(v.Gaps, o.GetTenant()+" is "+o.GetKind()+": "+o.GetText()+".")
	}
	if e.GetTenantsHeld() > 0 {
		v.offer("Resume the evacuation…", href("do/evacuate", "cell", name))
	}
	if e.GetMigrations() > 0 && len(v.Gaps) == 0 && e.GetDeleteTime() != nil {
		v.Notes = []string{"The cell can be deleted from about " + date(e.GetDeleteTime()) + "."}
	}

	for _, c := range all[1:] {
		v.Notes = append(v.Notes,
			"Evacuation of "+c.GetName()+": "+problem.EvacuationText(c.GetEvacuation())+".")
	}
	return v
}

// progress returns the overview's entry for each evacuation that is under way.
func (all evacuations) progress() (entries []migrationProgress) {
	for _, c := range all {
		if e := c.GetEvacuation(); e.GetTenantsLeft() > 0 {
			entries = append(entries, migrationProgress{
				link: link{"Evacuating " + c.GetName(), href("cells")},
				Step: problem.EvacuationText(e),
				Bar:  useBar(e.GetTenantsMoved(), e.GetTenantsMoved()+e.GetTenantsLeft()),
			})
		}
	}
	return entries
}
