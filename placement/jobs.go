package placement

import "slices"

// hourlyJobs holds the attempts that began in each of the last 24 hours, by hour of the day.
type hourlyJobs [HoursPerDay]int64

// add adds sign times other, which may be nil.
func (j *hourlyJobs) add(other *hourlyJobs, sign int64) {
	if other == nil {
		return
	}
	for h := range j {
		j[h] += sign * other[h]
	}
}

// peak returns the count of the busiest hour, or 0 for nil.
func (j *hourlyJobs) peak() int64 {
	if j == nil {
		return 0
	}
	return slices.Max(j[:])
}

// recentJobs returns the attempts of the day before an hour, or nil if there were none. It also
// reports whether the tenant was active in an hour that has no count.
func (p *Profile) recentJobs(now int64) (started *hourlyJobs, uncounted bool) {
	for h := range p.Hours {
		switch s := &p.Hours[h]; {
		case s.Hour < now-HoursPerDay:
		case !s.Counted:
			uncounted = uncounted || s.Average != Load{} || s.P95 != Load{}
		case s.Started > 0:
			if started == nil {
				started = new(hourlyJobs)
			}
			started[h] = s.Started
		}
	}
	return started, uncounted
}
