package leader

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

const (
	// liveLogBytesMax limits the logs of one lane's running attempts that the leader holds.
	liveLogBytesMax = 16 << 20
	// All lanes share 1/liveLogParts of the cell's memory for those logs.
	liveLogParts = 8
)

// holdLog replaces the log of a running attempt, if there is capacity for it. nil discards it.
func (lt *leaseTable) holdLog(le *lease, log *engine.Log) {
	more := 0
	if log != nil {
		more = len(log.Text.Data)
	}
	if le.log != nil {
		more -= len(le.log.Text.Data)
	}

	if lane := le.laneState; more <= 0 || lane.liveLogBytes+more <= lt.liveLogShare() {
		le.log = log
		lane.liveLogBytes += more
		lt.liveLogBytes += more
	}
}

// liveLogShare returns the size of the running attempts' logs that a lane may hold. It is no more
// than is still free, so that other lanes find space.
func (lt *leaseTable) liveLogShare() int {
	if lt.core.cfg.Capacity.MemoryBytes == 0 {
		return liveLogBytesMax
	}
	return min(liveLogBytesMax, int(lt.core.cfg.Capacity.MemoryBytes/liveLogParts)-lt.liveLogBytes)
}

// runningLog returns the log that the running attempt of a job last sent to this leader, or nil.
func (lt *leaseTable) runningLog(id cell.JobID) *engine.Log {
	if le := lt.get(id); le != nil && !le.revoked() {
		return le.log
	}
	return nil
}
