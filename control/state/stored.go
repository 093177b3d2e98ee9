package state

import "github.com/fairlead/fairlead/control/command"

// raiseSavedLevel raises a saved state to the running state's feature level. The cells keep their
// level during a restore, and a control plane below the minimum would not serve.
func (s *State) raiseSavedLevel(running View) {
	// The new level may mark empty cells as having no pinned workers. A cell that was empty when the
	// state was saved can have tenants by now, and must then stay as it is.
	var occupied []Cell
	for saved := range s.View().Cells("") {
		if now, _ := running.Cell(saved.ID); now.Tenants > 0 {
			occupied = append(occupied, saved)
		}
	}

	level := max(s.head.cluster.FeatureLevel, running.head.cluster.FeatureLevel)
	s.setFeatureLevel(command.SetFeatureLevel{Level: level})
	for _, saved := range occupied {
		s.cells.Put(saved)
	}
}
