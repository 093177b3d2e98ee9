package migrate

import "time"

// Pace is the number of small tenants that may move at once from one cell to another. Concurrent
// moves lengthen each other's pauses, and on busy machines every fence would time out. So the pace
// starts low, rises with each quick switch, and falls with each slow one.
type Pace int

// PaceFirst is the pace before any switch has been timed.
const PaceFirst Pace = 8

// After returns the pace after a switch that paused its lane for the given time.
func (p Pace) After(pause time.Duration, o Options) Pace {
	if pause > o.PauseMax/2 {
		return max(1, p*3/4)
	}
	return min(p+1, SmallByCell)
}

// Switches returns how many lanes may be paused at once.
func (p Pace) Switches() int { return min(1+int(p)*SwitchesMax/SmallByCell, SwitchesMax) }
