package engine

// A failed job waits for a person, while a result has usually been fetched. With
// Limits.FailedBytesSpared, the cell therefore evicts the results of all lanes before the failed
// jobs of any. In this file, a result is any finished job that has not failed and is not pinned.
//
// Failed jobs are spared only up to half of an allowance. Beyond that the largest lane pays, so
// that a tenant whose jobs all fail cannot take the space of everyone's results.
// evictshare.go narrows this further.

// SparedParts is the inverse of the part of an allowance in which failed jobs are spared. Eviction
// stops sparing them once they take over half of the memory allowance, or half of the disk space
// that finished jobs may use.
const SparedParts = 2

// Failed returns the footprint of the failed and quarantined jobs of open lanes.
func (s *State) Failed() Footprint { return s.totals.failed }

// FinishedBytes returns the size that counts against Limits.FinishedCellBytesMax.
func (s *State) FinishedBytes() int64 { return s.totals.finishedBytes }

// results returns the footprint of the results of open lanes.
func (s *State) results() Footprint {
	f := s.totals.evictable
	f.Add(s.totals.failed, -1)
	return f
}

// victim is a lane to evict from, and the last of its tiers that may lose jobs.
type victim struct {
	lane     *Lane
	lastTier int
}

// displaceable returns the memory and disk space of the results that copies may displace.
func (s *State) displaceable() (memory, disk int64) {
	if s.limits.FailedBytesSpared == 0 {
		return 0, 0
	}

	// While results take as much as failed jobs, the tenant with the most results has at least half
	// of an equal share.
	var kept Footprint
	if s.limits.EvictByTenant {
		kept = s.totals.failed
	}

	results := s.results()
	memory = max(0, results.Memory-max(kept.Memory, s.limits.MemoryBytesMax/retainedPartsMin))
	disk = max(0, results.Disk-max(kept.Disk, s.limits.DiskBytesMax/retainedPartsMin))
	return memory, disk
}

// displaceResult evicts a result if copies have exceeded their overdraft, and reports whether it did.
func (s *State) displaceResult() bool {
	memory, disk := s.displaceable()
	switch total := s.Footprint(); {
	case memory > 0 && total.Resident() > withOverdraft(s.HeldMemoryMax()):
		s.reclaimMemory(victim{s.retention.byResultMemory[0], tierAbandoned})
	case disk > 0 && total.Disk > withOverdraft(s.limits.DiskBytesMax):
		s.reclaimDisk(victim{s.retention.byResultDisk[0], tierAbandoned})
	default:
		return false
	}
	return true
}

// lanesByResultMemory is like lanesByKept for the memory of results.
type lanesByResultMemory struct{}

func (lanesByResultMemory) Index(l *Lane) *int32 { return &l.resultMemoryRank }

func (lanesByResultMemory) Before(l, m *Lane) bool {
	a := l.retained.Memory - l.tiers[tierFailed].footprint.Memory
	b := m.retained.Memory - m.tiers[tierFailed].footprint.Memory
	return a > b || (a == b && l.before(m))
}

// lanesByResultDisk is like lanesByKept for the disk space of results.
type lanesByResultDisk struct{}

func (lanesByResultDisk) Index(l *Lane) *int32 { return &l.resultDiskRank }

func (lanesByResultDisk) Before(l, m *Lane) bool {
	a := l.retained.Disk - l.tiers[tierFailed].footprint.Disk
	b := m.retained.Disk - m.tiers[tierFailed].footprint.Disk
	return a > b || (a == b && l.before(m))
}
