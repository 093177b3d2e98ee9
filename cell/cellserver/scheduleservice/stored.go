package scheduleservice

import (
	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// storedRetimed returns when a schedule's calendar last changed. A record from below feature level
// 7 does not say, so any edit may have changed it.
func storedRetimed(id string, m *pb.StoredSchedule) cell.Instant {
	if m.GetRetimed() == 0 && (m.GetGeneration() > 1 || fromPlan(id)) {
		return cell.Instant(m.GetUpdated())
	}
	return cell.Instant(m.GetRetimed())
}
