package state

import "github.com/fairlead/fairlead/control/command"

func (s *State) setDataKeys(c command.SetDataKeys) Result {
	changed := false
	for _, k := range c.Keys {
		t, ok := s.View().Tenant(k.Tenant)
		if ok && t.Created == k.Created && t.Policy.DataKey == k.Old {
			t.Policy.DataKey, changed = k.New, true
			s.storeTenant(t)
		}
	}
	return Result{Repeated: !changed}
}

// keepDataKeys carries data keys into a state that was saved before they were made or rewrapped:
// the cells' jobs are encrypted with them.
func (s *State) keepDataKeys(running View) {
	for t := range s.View().Tenants("") {
		if now, ok := running.Tenant(t.ID()); ok && now.Policy.DataKey != "" {
			t.Policy.DataKey = now.Policy.DataKey
			s.storeTenant(t)
		}
	}
}
