package engine

// Eviction chooses the tenant before the kind of job. The largest tenant pays, unless failed jobs
// are spared and another tenant can afford to lose results instead. No tenant can afford that with
// less than half of an equal share of the finished jobs.

// Results are evicted for the sake of failed jobs only down to 1/sharedResultParts of the finished
// jobs. Otherwise many tenants with one job each would make an equal share meaningless.
const sharedResultParts = 4

// memoryVictim returns the lane that pays for a lack of memory.
func (s *State) memoryVictim() victim {
	spared := s.limits.FailedBytesSpared > 0 &&
		s.totals.failed.Memory <= s.limits.MemoryBytesMax/SparedParts
	if !s.limits.EvictByTenant {
		return s.memoryVictimByLane(spared)
	}

	l, total := s.retention.byResultMemory[0], s.totals.evictable.Memory
	if spared && s.results().Memory > total/sharedResultParts &&
		l.Tenant.keptMemory() >= s.protectedShare(total) {
		return victim{l, tierAbandoned}
	}

	// If the lane has few results, its failed jobs go first: see tierReserveParts.
	lanes := s.retention.keepers[0].lanes
	if lanes[0].keptMemory() > lanes[1].keptMemory() {
		return victim{lanes[0], tierFailed}
	}
	return victim{lanes[1], tierFailed}
}

// diskVictim returns the lane that pays for a lack of disk space.
func (s *State) diskVictim() victim {
	spared := s.limits.FailedBytesSpared > 0 && s.totals.failed.Disk <= s.limits.FailedBytesSpared
	if !s.limits.EvictByTenant {
		return s.diskVictimByLane(spared)
	}

	l, total := s.retention.byResultDisk[0], s.totals.evictable.Disk
	if spared && s.results().Disk > total/sharedResultParts &&
		l.Tenant.keptDisk() >= s.protectedShare(total) {
		return victim{l, tierAbandoned}
	}

	// A tenant has two lanes, so the largest lane has at least half of an equal share.
	return victim{s.retention.byBytes[0], tierFailed}
}

// protectedShare returns half of an equal share among the tenants that have finished jobs.
func (s *State) protectedShare(total int64) int64 {
	return total / int64(2*len(s.retention.keepers))
}

// keptMemory returns the memory of the lane's evictable jobs. l is nil while its tenant is created.
func (l *Lane) keptMemory() int64 {
	if l == nil || !l.ranked {
		return 0
	}
	return l.retained.Memory
}

func (t *Tenant) keptMemory() int64 { return t.lanes[0].keptMemory() + t.lanes[1].keptMemory() }

func (t *Tenant) keptDisk() (bytes int64) {
	for _, l := range t.lanes {
		if l.ranked {
			bytes += l.retained.Disk
		}
	}
	return bytes
}

// tenantsByMemory orders tenants by the memory of their evictable jobs, largest first, and then by
// name.
type tenantsByMemory struct{}

func (tenantsByMemory) Index(t *Tenant) *int32 { return &t.memoryRank }

func (tenantsByMemory) Before(t, u *Tenant) bool {
	a, b := t.keptMemory(), u.keptMemory()
	return a > b || (a == b && t.lanes[0].before(u.lanes[0]))
}
