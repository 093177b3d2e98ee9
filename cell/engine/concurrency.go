package engine

import "github.com/fairlead/fairlead/cell"

// concurrency is the state of one of a tenant's concurrency keys. It exists while any live job has
// the key, so its limit outlasts the job that set it and unused keys take no memory.
type concurrency struct {
	tenant *Tenant
	key    string
	bound  int64 // set by the most recently accepted job
	// live counts unfinished jobs and leased their leases, by class. A job that lists the key twice
	// counts twice.
	live, leased [2]int64

	position int    // index in State.directory.concurrency
	written  uint64 // the last snapshot generation that has this record
}

// enterKeys records an unfinished job under its task id and its concurrency keys. The job sets a
// key's limit if the key is new or the job was just accepted.
func (s *State) enterKeys(j *Job, accepted bool) {
	s.indexTask(j)

	t := j.Lane.Tenant
	for _, k := range j.Spec.Keys {
		c := t.concurrency[k.Key]
		if c == nil {
			c = s.newConcurrency(t, k)
		} else if accepted && c.bound != k.Max {
			s.touchConcurrency(c)
			c.bound = k.Max
		}
		c.live[j.Lane.ID.Class.Index()]++
	}
}

// leaveKeys undoes enterKeys.
func (s *State) leaveKeys(j *Job) {
	s.unindexTask(j)

	t := j.Lane.Tenant
	for _, k := range j.Spec.Keys {
		c := t.concurrency[k.Key]
		c.live[j.Lane.ID.Class.Index()]--
		if c.live != [2]int64{} {
			continue
		}
		s.touchConcurrency(c)
		delete(t.concurrency, k.Key)
		last := s.directory.concurrency[len(s.directory.concurrency)-1]
		if s.snapshots.current != nil {
			s.snapshots.current.movingConcurrency(last, c.position)
		}
		s.directory.concurrency[c.position], last.position = last, c.position
		s.directory.concurrency[len(s.directory.concurrency)-1] = nil
		s.directory.concurrency = s.directory.concurrency[:len(s.directory.concurrency)-1]
	}
}

func (s *State) newConcurrency(t *Tenant, k cell.ConcurrencyKey) *concurrency {
	c := &concurrency{
		tenant: t, key: k.Key, bound: k.Max, position: len(s.directory.concurrency),
		written: s.snapshots.generation,
	}
	s.directory.concurrency = append(s.directory.concurrency, c)
	if t.concurrency == nil {
		t.concurrency = map[string]*concurrency{}
	}
	t.concurrency[k.Key] = c
	return c
}

// countKeyLeases adds n, 1 or -1, to the lease count of each of the job's concurrency keys.
func (s *State) countKeyLeases(j *Job, n int64) {
	for _, k := range j.Spec.Keys {
		j.Lane.Tenant.concurrency[k.Key].leased[j.Lane.ID.Class.Index()] += n
	}
}
