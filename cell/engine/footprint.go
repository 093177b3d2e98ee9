package engine

import "strings"

// Footprint is the memory and the disk space that something takes. It is computed from replicated
// fields alone, so it does not depend on whether a replica has shelved a job or stubbed its payload.
// Apply evicts by it, so a change to its computation needs a feature level.
//
// [Job.Bytes] is the simpler size in which operators state their own limits.
type Footprint struct {
	// Memory is the heap in use, other than Keys.
	Memory int64
	// Reserved is the memory that unfinished jobs may still take without another admission check.
	Reserved int64
	// Keys is the memory of the idempotency keys that outlive their jobs by Limits.KeyWindow.
	Keys int64
	// Details is the part of Memory that errors and attempts take beyond their reservation.
	Details int64
	// Disk is the size in a snapshot, including what may be added without an admission check.
	Disk int64
}

// Add adds n times another footprint.
func (f *Footprint) Add(other Footprint, n int64) {
	f.Memory += n * other.Memory
	f.Reserved += n * other.Reserved
	f.Keys += n * other.Keys
	f.Details += n * other.Details
	f.Disk += n * other.Disk
}

// Resident returns all memory that is in use.
func (f Footprint) Resident() int64 { return f.Memory + f.Keys }

// Committed returns all memory that is in use or reserved.
func (f Footprint) Committed() int64 { return f.Resident() + f.Reserved }

// DataFootprint returns the footprint of data that is kept both in memory and in snapshots.
func DataFootprint(bytes int64) Footprint { return Footprint{Memory: bytes, Disk: bytes} }

// These are measured sizes of records, with their entries in the indexes and the scheduler. The
// leader's tests compare them with the heap.
const (
	shelvedJobBytes  = 180
	waitingJobBytes  = 420 // untried, or frozen after an attempt
	finishedJobBytes = 500
	liveJobBytesMax  = 640
	ownShapeBytes    = 192
	storedJobBytes   = 192 // in a snapshot
	payloadStubBytes = 40
	liveKeyBytes     = 24
	// KeyBytes is the memory of an idempotency key whose job has finished.
	KeyBytes = 104
)

const (
	// attemptReserveBytes holds one attempt with a brief error. Every job reserves it.
	attemptReserveBytes = 256
	// postFixedBytes covers a webhook's body, apart from the job's error and labels.
	postFixedBytes = 384
)

// Footprint returns the footprint of a new job with this spec.
func (sp *Spec) Footprint() Footprint {
	return (*shape)(sp).liveFootprint(sp.Content, sp.Key, 0)
}

// Footprint returns the footprint of everything that the job holds.
func (j *Job) Footprint() Footprint {
	if !j.State.Ended() {
		return j.LiveFootprint()
	}
	f := j.Spec.footprint(j.Spec.Content, j.Spec.Key)
	f.Memory += finishedJobBytes
	f.Add(DataFootprint(j.Result.Bytes()+j.attemptBytes()+int64(len(j.waitList()))), 1)
	return f
}

// LiveFootprint returns the footprint that the job has while it is unfinished, or after a retry.
func (j *Job) LiveFootprint() Footprint {
	f := j.Spec.liveFootprint(j.Spec.Content, j.Spec.Key, j.attemptBytes())
	f.Add(DataFootprint(j.Result.Bytes()+j.carryoverBytes()+j.waitBytes()), 1)
	return f
}

// attemptBytes returns the size of the history and the last error, which is often a part of it.
func (p *Progress) attemptBytes() int64 {
	h := string(p.history())
	if strings.Contains(h, p.Error) {
		return int64(len(h))
	}
	return int64(len(h) + len(p.Error))
}

// footprint returns the part of a job's footprint that is the same in every state.
func (sp *shape) footprint(content Content, key string) Footprint {
	f := DataFootprint(sp.bytes(content, key) - jobOverheadBytes)
	f.Disk += storedJobBytes
	if f.Memory >= StoredPayloadBytesMin && (sp.Links == nil || !sp.Links.Post) {
		if payload := int64(content.DataBytes()); payload >= StoredPayloadBytesMin {
			f.Memory += payloadStubBytes - payload
		}
	}
	if sp.NotBefore != 0 || sp.Deadline != 0 || len(sp.Keys) > 0 || sp.Links != nil {
		f.Memory += ownShapeBytes
	}
	return f
}

// liveFootprint returns the footprint of an unfinished job whose attempts have the given size.
func (sp *shape) liveFootprint(content Content, key string, attempts int64) Footprint {
	record := int64(shelvedJobBytes)
	switch {
	case attempts > 0 && sp.Links != nil:
		record = liveJobBytesMax
	case attempts > 0, sp.Links != nil, sp.Deadline != 0:
		record = waitingJobBytes
	}

	future := max(0, attemptReserveBytes-attempts)
	if links := sp.Links; links != nil && !links.Post && links.Callback.URL != "" {
		future += postBytesMax(content)
	}

	f := sp.footprint(content, key)
	f.Memory += record + attempts
	f.Reserved = liveJobBytesMax - record + future
	f.Details = max(0, attempts-attemptReserveBytes)
	f.Disk += attempts + future

	if key != "" {
		f.Memory += liveKeyBytes
		f.Reserved += KeyBytes - liveKeyBytes
	}
	return f
}

// postBytesMax returns the largest body of the webhook of a job with this content.
func postBytesMax(c Content) int64 {
	n := postFixedBytes + postErrorJSONBytes
	c.takePayload()
	for name, value, ok := c.takeLabel(); ok; name, value, ok = c.takeLabel() {
		n += jsonBytes(string(name)) + jsonBytes(string(value)) + len(":,")
	}
	return int64(n)
}

// keysFootprint returns the footprint of a lane's idempotency keys of finished jobs.
func (l *Lane) keysFootprint() Footprint {
	if l.keys == nil {
		return Footprint{}
	}
	return Footprint{
		Memory: int64(l.keys.brief.count) * KeyBytes, Keys: int64(l.keys.long.count) * KeyBytes,
	}
}

func (k *keyRecord) footprint() Footprint {
	if k.brief {
		return Footprint{Memory: KeyBytes}
	}
	return Footprint{Keys: KeyBytes}
}

// objectsFootprint returns the footprint of a lane's objects. A job batch may end with a webhook.
func (l *Lane) objectsFootprint() Footprint {
	const webhookBytes = liveJobBytesMax + ownShapeBytes + attemptReserveBytes + postFixedBytes
	f := DataFootprint(l.objects.size())
	f.Reserved = int64(l.ObjectCount(ObjectBatch)) * webhookBytes
	return f
}

// Held returns the footprint of the lane's unfinished and pinned jobs, objects and idempotency
// keys. None of these can be evicted.
func (l *Lane) Held() Footprint {
	f := l.backlog
	f.Add(l.tiers[tierPinned].footprint, 1)
	f.Add(l.keysFootprint(), 1)
	f.Add(l.objectsFootprint(), 1)
	return f
}

// Held returns the sum of [Lane.Held] over the organization's tenants.
func (o *Organization) Held() Footprint { return o.held }

// Held returns the sum of [Lane.Held] over all lanes.
func (s *State) Held() Footprint { return s.totals.held }

// Footprint returns the footprint of all jobs, objects and idempotency keys.
func (s *State) Footprint() Footprint {
	f := s.totals.held
	f.Add(s.totals.evictable, 1)
	f.Add(s.totals.inactive, 1)
	return f
}

// setError replaces the last error of a job that has been touched, and updates its size.
func (s *State) setError(j *Job, text string) {
	s.count(j, -1)
	j.Error = text
	s.count(j, 1)
}

// footprints compares the footprints of the cell with those of the lanes.
func (c *checker) footprints() {
	s := c.state
	var held, evictable, failed, inactive, copiesHeld Footprint
	for _, l := range s.directory.lanes {
		held.Add(l.Held(), 1)
		if l.isOpen() {
			evictable.Add(l.retained, 1)
			failed.Add(l.tiers[tierFailed].footprint, 1)
		} else {
			inactive.Add(l.retained, 1)
			copiesHeld.Add(l.Held(), 1)
		}
	}

	if failed != s.totals.failed {
		c.fault("the cell counts %v in failed jobs, its lanes have %v", s.totals.failed, failed)
	}
	if copiesHeld != s.totals.copiesHeld {
		c.fault("the cell counts %v in copies, its lanes have %v", s.totals.copiesHeld, copiesHeld)
	}
	if held != s.totals.held || evictable != s.totals.evictable || inactive != s.totals.inactive {
		c.fault("the cell counts footprints %v, %v and %v, its lanes have %v, %v and %v",
			s.totals.held, s.totals.evictable, s.totals.inactive, held, evictable, inactive)
	}
}
