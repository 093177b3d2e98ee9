package leader

import "github.com/fairlead/fairlead/cell/engine"

// The disk allowance assumes that the cell has its disk to itself. When other files take the space,
// submissions stop, but outcomes cannot, and their results would grow the state until no snapshot
// fits. The state therefore stops growing: a new result then displaces an old one. A backlog
// displaces nothing, because the check of the free space limits it.

// diskSpace is what the owner has reported about the disk, in bytes. Zero means unknown.
type diskSpace struct {
	size      int64 // see SetDiskSize
	storedMax int64 // see SetUsableDisk

	// kept is the size of the finished jobs that a backlog may not displace, and held the size of
	// the backlog when that was computed. See keepFinished.
	kept, held int64
}

const (
	// The state may grow to 1/usableParts of the space that it can use now. That holds two
	// snapshots, the log between them, and as much to spare.
	usableParts = 4
	// finishedBytesMin is kept on any disk, so that a caller can still fetch a recent result.
	finishedBytesMin = 4 << 20
	// Jobs of up to 1/drainingParts of the state's limit can finish at once without an eviction.
	drainingParts = 8
)

// setUsableDisk implements [Leader.SetUsableDisk].
func (ad *admission) setUsableDisk(bytes int64) {
	if bytes == 0 {
		return
	}
	stored := ad.core.state.Footprint().Disk
	if ad.disk.storedMax > 0 {
		stored = min(stored, ad.disk.storedMax)
	} else {
		ad.disk.kept, ad.disk.held = ad.core.state.FinishedBytes(), ad.core.state.Held().Disk
	}
	ad.disk.storedMax = max(bytes/usableParts, stored, 1)
}

// finishedBytesMax returns the limit on finished jobs, which is the usual one while the disk can
// hold the allowance.
func (ad *admission) finishedBytesMax(usual *engine.Limits) int64 {
	held, finished := ad.core.state.Held().Disk, ad.core.state.FinishedBytes()
	if ad.disk.storedMax == 0 || ad.disk.storedMax >= usual.DiskBytesMax {
		ad.disk.kept, ad.disk.held = finished, held
		return usual.FinishedCellBytesMax
	}
	limit := max(ad.disk.keepFinished(held, finished), finishedBytesMin)

	// Each change takes a log entry, so the logged limit may be a little higher.
	slack := limit / diskSlackParts
	logged := ad.core.state.Limits().FinishedCellBytesMax
	if logged < limit || logged > limit+2*slack {
		logged = limit + slack
	}
	return min(logged, usual.FinishedCellBytesMax)
}

// keepFinished returns the size that finished jobs may have beside a backlog of the size held. That
// is the space that the backlog leaves, but never less than what was already kept.
func (d *diskSpace) keepFinished(held, finished int64) int64 {
	// A job that finishes keeps its space, so that draining displaces nothing either.
	drained := max(0, d.held-held)
	limit := max(d.storedMax-held, d.kept, min(d.kept+drained, d.storedMax))

	d.kept, d.held = min(finished, limit), held

	// The limit is logged before the jobs that need it finish, so it runs a little ahead.
	return max(limit, min(limit+min(held, d.storedMax/drainingParts), d.storedMax))
}
