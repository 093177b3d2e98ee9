package leader

import (
	"fmt"

	"github.com/fairlead/fairlead/cell/engine"
)

// untilKeyExpires describes when a lane at its idempotency key limit can add a key again, which may
// take a day.
func (l *Leader) untilKeyExpires(limit string, lane *engine.Lane) string {
	if limit != "key_records_max" && limit != "keys_max" {
		return ""
	}
	at := lane.KeyExpires()
	if at == 0 {
		return "; no idempotency key expires before its job has finished"
	}
	return fmt.Sprintf("; the next idempotency key expires in %v", short(max(0, at.Sub(l.last))))
}

// KeysNearLimit reports whether a lane would be rejected if its lasting idempotency keys, or those
// of all lanes, grew by half.
func (l *Leader) KeysNearLimit(lane *engine.Lane) bool {
	bytes := lane.Held().Keys
	keys := bytes / engine.KeyBytes
	if keys <= floorRecords().least {
		return false
	}
	all, capacity := l.state.Held().Keys/engine.KeyBytes, l.state.Limits().LastingKeysMax()
	if keys > floorRecords().ordinary && all+all/2 > capacity-capacity/reserveParts {
		return true
	}
	more := growth{keys: keys / 2, lastingKey: true}
	if 2*bytes > lane.Held().Committed() { // otherwise a lack of memory is due to the backlog
		more.footprint.Keys = bytes / 2
	}
	return l.checkShare(&laneState{lane: lane.ID}, more) != nil
}
