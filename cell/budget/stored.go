package budget

import "github.com/fairlead/fairlead/cell"

// storedDebt returns the end of the debt that a logged stop stands for, or 0. Only a settled budget
// can be in debt, but the logs of release 0.7 also have a single job's Retry-After as a stop.
func (m *Meter) storedDebt(stoppedUntil cell.Instant) cell.Instant {
	if !m.settled {
		return 0
	}
	return stoppedUntil
}
