package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// SlotTime returns how long a tenant's jobs have held the cell's slots under this leader, including
// the jobs that are still running. It returns false if the cell's cost is not plain slot time.
func (l *Leader) SlotTime(now cell.Instant, id cell.TenantID) (held time.Duration, ok bool) {
	for _, class := range cell.Classes() {
		if b := l.laneStates[cell.Lane{Tenant: id, Class: class}]; b != nil {
			running := time.Duration(cell.Instant(b.use.running)*now - b.use.began)
			held += b.slotTime + running - b.use.adopted
		}
	}
	return held, !l.cfg.Costing.ByUnit && l.cfg.Costing.Whole == 0
}
