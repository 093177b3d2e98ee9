package placement

import "github.com/fairlead/fairlead/cell/lib/arith"

// Sample is a tenant's usage in one hour.
type Sample struct {
	Average Load  // over the hour
	P95     Load  // of the hour's minutes
	Limited int64 // rejections by its own limits
	// Started is the rate at which attempts began, per hour. It is known only if Counted is set.
	Started int64
	Counted bool
}

// Add returns the combined usage of two cells or tenants in one hour. Its p95 is an upper bound.
func (s Sample) Add(other Sample) Sample {
	sum := Sample{
		Average: s.Average.Add(other.Average), P95: s.P95.Add(other.P95),
		Limited: arith.Add(s.Limited, other.Limited),
	}
	if s.Counted && other.Counted {
		sum.Started, sum.Counted = arith.Add(s.Started, other.Started), true
	}
	return sum
}

// bounded clamps every amount to its valid range.
func (s Sample) bounded() Sample {
	s.Average, s.P95, s.Limited = s.Average.bounded(), s.P95.bounded(), max(0, s.Limited)
	s.Started = max(0, min(s.Started, AmountMax))
	if !s.Counted {
		s.Started = 0
	}
	return s
}

// HourSample is the sample of an hour.
type HourSample struct {
	Hour int64 // hours since the Unix epoch, above 0
	Sample
}

// DaySample summarizes one UTC day.
type DaySample struct {
	Day     int64 // days since the Unix epoch, above 0
	Peak    Load  // the largest p95 of any of its hours
	Limited int64 // rejections by the tenant's own limits

	// The remaining fields cover only the hours whose attempts were counted.
	Hours       int64 // the number of those hours
	Started     int64 // attempts that began
	StartedPeak int64 // attempts in the busiest hour
	Compute     int64 // the sum of the hours' averages
	Bytes       int64 // the sum of the hours' averages
}

// DaysKept is for how many days a profile remembers the peak.
const DaysKept = 14

// ProfileHoursMax is the maximum age of a profile's hours, relative to the newest. Older usage says
// little about today.
const ProfileHoursMax = 3 * HoursPerDay

// Profile is a tenant's measured usage, by hour of the day and by day. It is a comparable value,
// and the zero value is empty.
//
// Each hour of the day holds a moving average, in which the newest day has half the weight, and a
// p95 that decays by a quarter per day. One quiet day therefore does not shrink a tenant, and an
// unusual day eventually fades.
type Profile struct {
	Hours [HoursPerDay]HourSample // by hour of the day; Hour is 0 if unknown
	Days  [DaysKept]DaySample     // by day modulo DaysKept; Day is 0 if unknown
}

// Record returns the profile with a sample added for hour, counted from the Unix epoch. Recording
// an hour again keeps the larger values, so it is idempotent. A sample older than the stored one
// for that time of day is ignored.
func (p Profile) Record(hour int64, s Sample) Profile {
	s = s.bounded()
	slot := &p.Hours[max(hour, 0)%HoursPerDay]
	if hour <= 0 || hour < slot.Hour || hour < p.Latest().Hour-ProfileHoursMax {
		return p
	}

	var recorded Sample // the part of this hour that the day already includes
	switch days := (hour - slot.Hour) / HoursPerDay; {
	case hour == slot.Hour:
		recorded = slot.Sample
		slot.Started, slot.Counted = max(slot.Started, s.Started), slot.Counted || s.Counted
		slot.P95, slot.Limited = slot.P95.Max(s.P95), max(slot.Limited, s.Limited)
	case slot.Hour == 0 || days > ProfileHoursMax/HoursPerDay:
		*slot = HourSample{Hour: hour, Sample: s}
	default:
		faded := slot.P95
		for range days {
			faded = faded.Sub(Load{Compute: faded.Compute / 4, Jobs: faded.Jobs / 4, Bytes: faded.Bytes / 4})
		}
		sum := slot.Average.Add(s.Average)
		average := Load{Compute: sum.Compute / 2, Jobs: sum.Jobs / 2, Bytes: sum.Bytes / 2}
		*slot = HourSample{Hour: hour, Sample: s}
		slot.Average, slot.P95 = average, faded.Max(s.P95)
	}
	p.recordDay(hour/HoursPerDay, s, recorded)

	oldest := p.Latest().Hour - ProfileHoursMax
	for i := range p.Hours {
		if p.Hours[i].Hour < oldest {
			p.Hours[i] = HourSample{}
		}
	}
	return p
}

func (p *Profile) recordDay(day int64, s, recorded Sample) {
	d := &p.Days[day%DaysKept]
	if day < d.Day {
		return
	}
	if day > d.Day {
		*d = DaySample{Day: day}
	}
	d.Peak = d.Peak.Max(s.P95)
	d.Limited = arith.Add(d.Limited, max(0, s.Limited-recorded.Limited))

	d.Started += max(0, s.Started-recorded.Started)
	d.StartedPeak = max(d.StartedPeak, s.Started)
	if s.Counted && !recorded.Counted {
		d.Hours++
		d.Compute += int64(s.Average.Compute)
		d.Bytes += s.Average.Bytes
	}
}

// Latest returns the newest hour's sample, which is zero for an empty profile.
func (p *Profile) Latest() (latest HourSample) {
	for i := range p.Hours {
		if p.Hours[i].Hour > latest.Hour {
			latest = p.Hours[i]
		}
	}
	return latest
}

// Day returns the tenant's demand in each hour of the day (UTC): the maximum of the
// recent average, the p95 and floor, for each resource. An unmeasured hour is assumed to be as busy
// as the busiest known hour.
func (p Profile) Day(floor Load) Day {
	var d Day
	unknown := floor.Max(p.peak())
	for h := range d {
		if s := &p.Hours[h]; s.Hour > 0 {
			d[h] = floor.Max(s.Average).Max(s.P95)
		} else {
			d[h] = unknown
		}
	}
	return d
}

// peak returns the largest that is known of any hour.
func (p *Profile) peak() Load {
	var top Load
	for h := range p.Hours {
		top = top.Max(p.Hours[h].Average).Max(p.Hours[h].P95)
	}
	return top
}
