package admit

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// repairPeriod restores the proper end of a stored count that lasts too long. Earlier releases
// extended a period at each change of its time zone, without limit.
func (q *quota) repairPeriod(now cell.Instant, c *engine.QuotaCount) {
	if c.Until > now && c.Until > q.latestEnd(c) {
		c.Until = q.periodEnd(c.Since)
	}
}
