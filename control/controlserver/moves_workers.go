package controlserver

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
)

// keepsWorkers reports whether a tenant that moves is known to get no other workers. Neither cell
// may have pinned workers, and both must require the same labels of floating ones.
func (m *Moves) keepsWorkers(source, target cell.ID) bool {
	view, staffing := m.server.machine.View(), m.leadership.fleet.latest().Cells
	from, _ := view.Cell(source)
	to, _ := view.Cell(target)

	unpinned := from.UnpinnedSince != 0 && to.UnpinnedSince != 0 &&
		staffing[source].Pinned == 0 && staffing[target].Pinned == 0
	sameLabels := slices.Equal(placement.WorkerLabels(from.Labels), placement.WorkerLabels(to.Labels))
	return unpinned && sameLabels
}

// untestedTargets returns the sorted targets of an evacuation that may have other workers than its
// source.
func (m *Moves) untestedTargets(source cell.ID, plan placement.Plan) (targets []string) {
	for _, d := range plan.Decisions {
		if d.Target != "" && !slices.Contains(targets, string(d.Target)) {
			targets = append(targets, string(d.Target))
		}
	}

	slices.Sort(targets)
	return slices.DeleteFunc(targets, func(target string) bool {
		return m.keepsWorkers(source, cell.ID(target))
	})
}
