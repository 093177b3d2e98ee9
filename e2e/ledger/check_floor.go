package ledger

import (
	"slices"
	"time"
)

const (
	// loadTimeMin is the shortest time over which a load is averaged.
	loadTimeMin = 16 * time.Second
	// loadCounted is the part of the load that the cell must have measured, because it gives older
	// jobs less weight.
	loadCounted = 0.8
	// floodJobsPerSlot is twice the backlog at which a flood begins. The rest allows for the jobs
	// that the manual does not count.
	floodJobsPerSlot = 4
)

func checkFloor(a *audit) {
	checkLastSlot(a)

	for _, f := range a.floodStarts() {
		a.expect(f.held <= f.slots-f.floor, f.job,
			"At %s, the flood took its slot number %d of %d, although the floor is %d.",
			seconds(f.Begin), f.held, f.slots, f.floor)
	}
}

// A floodStart is the start of a flood's job, with the slots that floods then held.
type floodStart struct {
	start

	held, slots, floor int
}

// floodStarts returns the starts of floods, until a fault makes the cells forget the load. No slot
// is lent at those times.
func (a *audit) floodStarts() []floodStart {
	starts, usual := startsOf(a.all), a.usualRuns()

	var all []floodStart
	for _, s := range starts {
		if slices.ContainsFunc(a.Disturbances, func(d Disturbance) bool {
			return d.Begin <= s.Begin && (!d.Graceful || d.contains(s.Begin))
		}) {
			continue
		}

		f := floodStart{start: s, slots: a.slots(s.Operation, s.Begin)}
		if !a.floods(s, s.Begin, f.slots) {
			continue
		}

		holders := runningAt(starts, s.Begin+time.Nanosecond)
		own := 0
		for _, h := range holders {
			if h.Tenant == s.Tenant {
				own++
			}
			if h.Tenant == s.Tenant || a.floods(h, s.Begin, f.slots) {
				f.held++
			}
		}

		// A large tenant may always run one job.
		if own > 1 {
			f.floor = min(floorOf(loadAt(usual, s.Begin)), f.slots/2)
			all = append(all, f)
		}
	}
	return all
}

// floods reports whether the run's tenant had a backlog that is a flood beyond doubt.
func (a *audit) floods(s start, at time.Duration, slots int) bool {
	jobs := a.byTenant[s.Tenant]
	if len(jobs) < floodJobsPerSlot*slots {
		return false
	}

	waiting := countFunc(jobs, func(j *Job) bool {
		return len(j.Runs) > 0 && j.firstStart() > at && j.acceptedBy()+a.Grace < at && a.ready(j)
	})
	return waiting >= floodJobsPerSlot*slots && a.unhindered(s.job, Span{at, at})
}

// usualRuns returns the runs of the tenants that were small throughout.
func (a *audit) usualRuns() []start {
	var runs []start
	for _, jobs := range sortedValues(a.byTenant) {
		large := slices.ContainsFunc(jobs, func(j *Job) bool {
			return a.unfinished(j.Tenant, j.acceptedBy(), (*Job).mayExist) > smallJobsMax
		})
		if !large {
			runs = append(runs, startsOf(jobs)...)
		}
	}
	return runs
}

// loadAt returns a lower limit for the mean slots of the runs that had succeeded by the given time.
func loadAt(runs []start, at time.Duration) float64 {
	var slotTime time.Duration
	for _, r := range runs {
		if r.Ending == Returned && r.End+time.Second < at {
			slotTime += r.length()
		}
	}
	return loadCounted * float64(slotTime) / float64(max(at, loadTimeMin))
}

// floorOf returns the load plus its square root, rounded down.
func floorOf(load float64) int {
	floor := int(load)
	for excess := float64(floor+1) - load; excess*excess <= load; excess++ {
		floor++
	}
	return floor
}
