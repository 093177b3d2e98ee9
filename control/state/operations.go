package state

import (
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
)

// PausedOperations returns the operations that are paused for all tenants.
func (v View) PausedOperations() tenancy.Pauses { return v.head.paused }

// PausesOf returns all pauses that apply to a tenant. Its record has only its own.
func (v View) PausesOf(t Tenant) tenancy.Pauses {
	pauses := t.Policy.Pauses.Join(v.head.paused)
	if since := v.head.onHold.All; since != 0 {
		return pauses.WithHold(since)
	}
	return pauses
}

func pauseOperation(s *State, c command.PauseOperation) Result {
	paused, err := s.head.paused.With("paused operations",
		tenancy.Pause{Operation: c.Operation, Since: s.head.clock, AllTenants: true})
	if err != nil {
		return Result{Refused: err}
	}
	return setPaused(s, paused)
}

func setPaused(s *State, paused tenancy.Pauses) Result {
	was := s.head.paused
	s.head.paused = paused
	return Result{Repeated: was == paused}
}
