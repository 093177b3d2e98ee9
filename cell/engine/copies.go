package engine

// A copy is a lane that is not open: it is arriving, follows its new owner, or awaits its removal.
// Copies use the free part of the allowances and an overdraft beyond them, and then displace
// results. The leader rejects a migration's records that need more, so that they evict no failed
// job. Once a lane opens, it competes for the allowances like any other.

// withOverdraft returns the most that the state may take while it has copies.
func withOverdraft(allowance int64) int64 { return allowance / 4 * 5 }

// Size is what a lane or a tenant takes of a cell.
type Size struct {
	// Jobs and Bytes are as in [Lane.Live], and Keys counts idempotency keys.
	Jobs, Bytes, Keys int64
	// Held is as in [Lane.Held], and Finished covers the other finished jobs.
	Held, Finished Footprint
}

// Add adds n times another size.
func (s *Size) Add(other Size, n int64) {
	s.Jobs += n * other.Jobs
	s.Bytes += n * other.Bytes
	s.Keys += n * other.Keys
	s.Held.Add(other.Held, n)
	s.Finished.Add(other.Finished, n)
}

// Size returns the lane's size.
func (l *Lane) Size() Size {
	jobs, bytes := l.Live()
	return Size{Jobs: jobs, Bytes: bytes, Keys: l.Keys(), Held: l.Held(), Finished: l.retained}
}

// ImportGrowth returns what an import would add to its lane. It returns false if Apply would
// reject the import for a reason other than capacity.
func (s *State) ImportGrowth(f *ImportFact) (growth Size, ok bool) {
	l := s.Lane(f.Lane)
	if l == nil || l.isOpen() || l.Move != f.Move || l.Cursor != f.Begin {
		return Size{}, false
	}
	records, err := s.importRecords(l, f.Records)
	if err != nil {
		return Size{}, false
	}

	for i := range records {
		switch p := &records[i]; {
		case p.kind == portableJob:
			had := s.Job(p.job.ID)
			growth.addJob(had, had != nil && s.HasKey(had), -1)
			growth.addJob(p.job, p.holds != keyNone, 1)
		case p.kind == portableJobGone:
			had := s.Job(p.id)
			growth.addJob(had, had != nil && s.HasKey(had), -1)
		case p.kind == portableKey && !s.key(l, p.key.hash).stands():
			growth.Add(Size{Keys: 1, Held: p.key.footprint()}, 1)
		case p.kind == portableKeyGone:
			if had := s.key(l, p.key.hash).ended; had != nil {
				growth.Add(Size{Keys: 1, Held: had.footprint()}, -1)
			}
		case p.object != nil && l.Object(p.object.Kind, p.object.ID) == nil:
			bytes := ObjectBytes(p.object.ID, p.object.Data)
			growth.Add(Size{Bytes: bytes, Held: DataFootprint(bytes)}, 1)
		}
	}
	return growth, true
}

// addJob adds n times the size of a job, which may be nil.
func (s *Size) addJob(j *Job, hasKey bool, n int64) {
	switch {
	case j == nil:
		return
	case !j.State.Ended():
		s.Add(Size{Jobs: 1, Bytes: j.Bytes(), Held: j.Footprint()}, n)
	case j.Pinned():
		s.Add(Size{Bytes: j.finishedBytes(), Held: j.Footprint()}, n)
	default:
		s.Finished.Add(j.Footprint(), n)
	}

	if hasKey {
		s.Keys += n
	}
	if hasKey && j.State.Ended() {
		key := keyRecord{brief: j.Spec.briefKey()}
		s.Held.Add(key.footprint(), n)
	}
}

// CopyExcess returns the bytes of memory and of disk space that the cell lacks for its copies to
// grow, after they have displaced what they may. A value above 0 means that the growth does not fit.
func (s *State) CopyExcess(growth Size) (memory, disk int64) {
	if !s.limits.CopyOverdraft || !s.limits.HasAllowances() {
		return 0, 0
	}

	more := growth.Held
	more.Add(growth.Finished, 1)
	total := s.Footprint()
	total.Add(more, 1)

	freedMemory, freedDisk := s.displaceable()
	if more.Resident() > 0 {
		memory = total.Resident() - freedMemory - withOverdraft(s.HeldMemoryMax())
	}
	if more.Disk > 0 {
		disk = total.Disk - freedDisk - withOverdraft(s.limits.DiskBytesMax)
	}
	return memory, disk
}

// overAllowances reports whether finished jobs must be evicted to free memory or disk space.
func (s *State) overAllowances() (memory, disk bool) {
	limits, evictable := &s.limits, s.totals.evictable
	held, inactive := s.totals.held, s.totals.inactive
	if limits.CopyOverdraft {
		// The open lanes have grown into the overdraft, or a restore has exceeded it.
		memory = evictable.Memory >
			retainable(withOverdraft(s.HeldMemoryMax()), held.Resident(), inactive.Memory)
		disk = evictable.Disk > retainable(withOverdraft(limits.DiskBytesMax), held.Disk, inactive.Disk)

		held.Add(s.totals.copiesHeld, -1)
		inactive = Footprint{}
	}

	// A lane's results leave as much memory free as they take, so that it can migrate to a similar
	// cell.
	free := retainable(limits.MemoryBytesMax, held.Resident(), inactive.Memory) - evictable.Memory
	memory = memory || s.retention.byMemory[0].weightedMemory() > free
	disk = disk || evictable.Disk > retainable(limits.DiskBytesMax, held.Disk, inactive.Disk)
	return memory, disk
}
