package command

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// requirement is the highest feature level that any part of a command needs.
type requirement struct {
	level int
	field string // the first part that needs it
}

func (r *requirement) add(used bool, level int, field string) {
	if used && level > r.level {
		r.level, r.field = level, field
	}
}

// addSettings adds settings that the command names, with or without a value.
func (r *requirement) addSettings(named tenancy.Settings) {
	for s := range named.Each() {
		field := s.String()
		if _, isTerm := s.Term(); isTerm {
			field = "terms." + field
		}
		r.add(true, s.Level(), field)
	}
}

// addValues adds the settings that have a value in p.
func (r *requirement) addValues(p *tenancy.TenantPolicy) {
	level, term := p.Terms.Level() // a setting's terms may differ in level
	r.add(true, level, "terms."+term.Name)
	r.addSettings(p.Custom())
}

func (r *requirement) addPlanChange(p PlanChange) {
	r.add(p != PlanChange{}, cell.Level4, "plan")
	r.addSettings(p.Override | p.Inherit)
}
