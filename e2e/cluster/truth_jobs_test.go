package cluster

import "time"

// This file derives the facts of a [sceneRecord] from a stage's invoices.

// tenantBacklog describes a tenant's waiting jobs.
type tenantBacklog struct{ late, imported bool }

func (s *stage) noteJobs() {
	// This is the shortest SLO target, less the time in which a late job could pass unseen.
	const lateAfter = 5*time.Second - noteEvery

	s.mu.Lock()
	defer s.mu.Unlock()

	s.noteFailuresLocked()

	backlogs, awaited := map[string]tenantBacklog{}, map[string]bool{}
	justNow := time.Now().Add(-2 * noteEvery)
	for _, in := range s.sent {
		if in.rejection != "" && in.at.After(justNow) {
			s.record.note("submissions are rejected", true)
		}
		isSlow := in.takes > invoiceTakes && !in.imported
		if isSlow && !in.started.IsZero() && in.finished.IsZero() {
			s.record.note(jobsSlow, true)
		}
		if in.waits() {
			b := backlogs[in.tenant]
			b.late = b.late || time.Since(in.at) > lateAfter
			b.imported = b.imported || in.imported
			backlogs[in.tenant], awaited[in.Operation] = b, true
		}
	}

	for operation := range awaited {
		s.record.note("backlog "+operation, true)
		s.record.note("unoffered "+operation, !s.record.offers(operation))
		s.record.note("an operation has no worker", !s.record.offers(operation))
	}
	for tenant, b := range backlogs {
		s.noteBacklog(tenant, b)
	}
}

// noteFailuresLocked records the operations that have failed for a tenant, and not succeeded since.
func (s *stage) noteFailuresLocked() {
	type subject struct{ tenant, operation string }

	failed := map[subject]time.Time{}
	for _, in := range s.sent {
		if key := (subject{in.tenant, in.Operation}); in.failed.After(failed[key]) {
			failed[key] = in.failed
		}
	}

	for _, in := range s.sent {
		key := subject{in.tenant, in.Operation}
		if at, ok := failed[key]; ok && in.finished.After(at) && time.Since(at) > noteEvery {
			delete(failed, key)
		}
	}

	for key := range failed {
		s.record.note("failing "+key.operation, true)
	}
}

func (in *invoice) waits() bool {
	accepted := !in.skip && in.rejection == ""
	notRunning := in.started.IsZero() || in.lost || in.failed.After(in.started)
	return accepted && in.Delay == nil && in.finished.IsZero() && notRunning
}

func (s *stage) noteBacklog(tenant string, b tenantBacklog) {
	r := s.record
	cells := r.cellsOf(tenant)
	r.note(tenantMoving, len(cells) > 1)
	if !b.late {
		return
	}

	// An import is late on the best of days, so it is a victim only while slots are missing.
	slotsMissing := r.held(workersFewer, noteEvery) || r.held(jobsSlow, noteEvery)
	r.note("late "+tenant, true)
	r.note("import "+tenant, b.imported)
	r.note("victim "+tenant, !b.imported || slotsMissing)

	if cells == nil {
		cells = stageCells
	}
	for _, name := range cells {
		r.note("backlog "+name, true)
	}
}

// uselessCell returns a cell that has accepted nothing for a minute despite submissions, or in which
// most jobs have failed for good in each half of that time. Otherwise it returns the empty string.
func (s *stage) uselessCell() string {
	// A cell learns that the minute is over in its next round of statistics, so the screens have until
	// the next look to say so.
	const half = (time.Minute + lookEvery) / 2

	for _, name := range stageCells {
		earlier := s.countJobs(name, time.Now().Add(-2*half), half)
		later := s.countJobs(name, time.Now().Add(-half), half)
		if earlier.useless() && later.useless() {
			return name
		}
	}
	return ""
}

type jobCounts struct{ accepted, rejected, succeeded, failed int }

func (c jobCounts) useless() bool {
	return (c.accepted == 0 && c.rejected > 0) || c.failed > c.succeeded
}

// countJobs counts the jobs of a cell's customers in a period. Those of a tenant whose cell is not
// known count for every cell.
func (s *stage) countJobs(cellName string, from time.Time, length time.Duration) (c jobCounts) {
	s.mu.Lock()
	defer s.mu.Unlock()

	to := from.Add(length)
	within := func(t time.Time) bool { return t.After(from) && !t.After(to) }
	for _, in := range s.sent {
		if in.skip || in.customer == "stranger" || (!within(in.at) && !within(in.finished)) {
			continue
		}
		if cells := s.record.cellsOf(in.customer); cells != nil && cells[0] != cellName {
			continue
		}

		switch {
		case !within(in.at):
		case in.rejection == "":
			c.accepted++
		default:
			c.rejected++
		}

		switch {
		case !within(in.finished):
		case in.failed.After(in.started):
			c.failed++
		default:
			c.succeeded++
		}
	}
	return c
}
