package ledger

import (
	"slices"
	"time"
)

const (
	// keptBytesMin is the size of the finished jobs that a cell keeps on any disk.
	keptBytesMin = 4 << 20
	// recordBytesMax is more than a job needs for its record and its result.
	recordBytesMax = 8 << 10
	// failedBytesMax is a size of failed jobs that the users' small disk has space for.
	failedBytesMax = 24 << 20
)

// bytesOf returns an upper limit for the size of the matching jobs.
func bytesOf(jobs []*Job, match func(*Job) bool) (bytes int) {
	for _, j := range jobs {
		if j.mayExist() && match(j) {
			bytes += j.PayloadBytes + recordBytesMax
		}
	}
	return bytes
}

func (a *audit) inSmallCell(j *Job) bool { return a.onSmallDisk(j.Tenant) }

func (a *audit) onSmallDisk(tenant string) bool {
	return a.SmallCell != "" && (a.Tenants[tenant].Cell == a.SmallCell || a.moved(tenant, Forever))
}

// crowded reports whether the tenant's cell has a small disk, and had been given more by the given
// time than it always keeps.
func (a *audit) crowded(tenant string, at time.Duration) bool {
	return a.onSmallDisk(tenant) && keptBytesMin < bytesOf(a.all, func(j *Job) bool {
		return a.inSmallCell(j) && j.submitted() <= at
	})
}

// modest reports whether all of the tenant's jobs take less than half of an equal share of what the
// small cell always keeps.
func (a *audit) modest(tenant string) bool {
	neighbors := 0
	for name := range a.Tenants {
		if a.onSmallDisk(name) {
			neighbors++
		}
	}
	return 2*neighbors*bytesOf(a.byTenant[tenant], a.inSmallCell) < keptBytesMin
}

// lacksSpace reports whether a full disk explains why a call was rejected.
func (a *audit) lacksSpace(tenant string, c Call) bool {
	switch c.Reason {
	case "DISK_FREE_BYTES_MIN":
		return a.crowded(tenant, c.End)
	case "BACKLOG_BYTES_MAX":
		return a.crowded(tenant, c.End) && !a.modest(tenant)
	}
	return false
}

// diskFull reports whether the users filled the tenant's disk around the period, or were told that
// it is full.
func (a *audit) diskFull(tenant string, during Span) bool {
	if !a.onSmallDisk(tenant) {
		return false
	}

	around := Span{during.Begin - 2*a.Grace, during.End + 2*a.Grace}
	filled := slices.ContainsFunc(a.Disturbances, func(d Disturbance) bool {
		return d.FillsDisk && d.overlaps(around)
	})
	return filled || slices.ContainsFunc(a.all, func(j *Job) bool {
		return slices.ContainsFunc(j.Submissions, func(s Submission) bool {
			return s.overlaps(around) && a.lacksSpace(j.Tenant, s.Call)
		})
	})
}

// evictedEarly reports whether the job or its data was gone before the end of its retention.
func (a *audit) evictedEarly(j *Job) bool {
	v := j.lastView()
	return (v.State == Missing || v.Dropped) && !a.outlived(j, v.End)
}

func checkRetained(a *audit) {
	failedBytes := bytesOf(a.kept, func(j *Job) bool {
		return a.inSmallCell(j) && a.endsInFailure(j)
	})
	keptBytes := bytesOf(a.all, func(j *Job) bool {
		return a.inSmallCell(j) && (!a.evictedEarly(j) || a.Tenants[j.Tenant].Deletion != nil)
	})

	for _, j := range a.kept {
		if !a.evictedEarly(j) {
			a.expect(true, j, "")
			continue
		}

		a.expect(a.inSmallCell(j) && !a.modest(j.Tenant), j,
			"The job or its data is gone, although its tenant is within its share of the disk.")
		a.expect(!a.endsInFailure(j) || failedBytes > failedBytesMax, j,
			"The failed job or its payload is gone.")
		a.expect(keptBytes+j.PayloadBytes >= keptBytesMin, j,
			"The job is gone, although its cell keeps only %d bytes.", keptBytes)
	}

	for _, j := range a.kept {
		if len(j.Retries) == 0 || a.evictedEarly(j) {
			continue
		}
		if c := j.Retries[0]; a.calm(j.Tenant, c.Span) && !a.paused(j.Tenant, c.Span) {
			limited := c.Limited && a.Tenants[j.Tenant].BacklogMax > 0
			a.expect(c.Effect != NotApplied || limited || a.lacksSpace(j.Tenant, c), j,
				"The retry was rejected with %s.", c.Reason)
		}
	}
}
