package controlserver

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
)

// drains reports whether a cell takes no new jobs.
func drains(v state.View, id cell.ID) bool {
	c, ok := v.Cell(id)
	return ok && c.Phase == placement.PhaseDraining
}

// laneOf returns the lane that stands for both of a tenant's where they have one home, which is all the time that it is not moving.
func laneOf(id cell.TenantID) cell.Lane { return cell.Lane{Tenant: id, Class: cell.ClassInteractive} }

// homeOf returns the cell that a tenant is at home in; that of its interactive lane while its lanes are apart.
func homeOf(v state.View, id cell.TenantID) (cell.ID, bool) {
	a, ok := v.AssignmentOf(laneOf(id))
	return a.Cell, ok
}

// knownTo returns the cells that must know a tenant: its homes, and those that it is moving between.
func knownTo(v state.View, id cell.TenantID) []cell.ID {
	var out []cell.ID
	add := func(c cell.ID) {
		if c != "" && !slices.Contains(out, c) {
			out = append(out, c)
		}
	}
	for _, a := range v.Homes(id) {
		add(a.Cell)
	}
	if m, ok := v.MigrationOf(id); ok && !m.Done() {
		add(m.Source)
		add(m.Target)
	}
	return out
}
