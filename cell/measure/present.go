package measure

import "github.com/fairlead/fairlead/cell"

// Breach returns since when a lane has been missing its SLO, or 0 if it is not, and whether the lane
// belongs to an incident.
func (c *Cell) Breach(id cell.Lane) (since cell.Instant, inIncident bool) {
	l := c.activeLane(id)
	if l == nil || l.lateness == nil {
		return 0, false
	}
	return l.lateness.run.since, l.activity.status == Affected
}
