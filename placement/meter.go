package placement

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/arith"
)

// Reading is a cell's report on a tenant at one instant: its cumulative charges and current
// backlog.
type Reading struct {
	Charged int64 // micro-units, of both classes together; only rises
	Jobs    int64 // jobs that have not ended
	Bytes   int64 // bytes that they hold
	Limited int64 // rejections by its own limits; only rises
	// Elapsed is true if Charged is elapsed slot time, which has another origin than the charges.
	Elapsed bool
	// Started is the number of attempts that have begun, and only rises. It is known only if Counted
	// is set.
	Started int64
	Counted bool
}

// How readings become samples.
const (
	// MeterWindows is the number of one-minute windows per hour. Their p95 is the level that a
	// tenant reaches for three minutes of the hour.
	MeterWindows = 60
	// MeterGaps sets the longest gap between readings that is interpolated: an hour divided by
	// MeterGaps. A longer gap counts as unknown.
	MeterGaps = 4
	// MeterWindowsMin is the number of known windows that an hour needs to produce a sample.
	MeterWindowsMin = 6
)

// window holds the measurements of one minute.
type window struct {
	charged int64 // micro-units
	started int64
	covered int64 // nanoseconds of it between readings
	jobs    int64 // the largest reading
	bytes   int64
}

// Meter turns the readings of one tenant in one cell into hourly samples. The zero value is ready
// to use and counts real hours. Charges are spread evenly between readings. For jobs and bytes, a
// minute takes the largest reading in it or just before it.
//
// A falling total means that the cell was restored or has a new leader. The interval before that
// reading is discarded, and the reading becomes the new baseline.
type Meter struct {
	// Hour is the length of an hour. It must not change after the first reading.
	Hour HourLength

	started bool
	// uncounted is set if a part of this hour was measured without a count of attempts.
	uncounted bool

	at   cell.Instant // of the last reading
	last Reading
	hour int64 // the hour that windows covers
	// windows is nil while the tenant has used nothing from idleSince, which is in this hour, until
	// at. Most tenants are idle, and windows take two kilobytes.
	windows   *[MeterWindows]window
	idleSince cell.Instant
	limited   int64 // in this hour
}

// Observe takes a reading and returns the hours that it completes, oldest first: at most two. A
// reading that is not later than the one before it changes nothing.
func (m *Meter) Observe(now cell.Instant, r Reading) (completed []HourSample) {
	if !m.started {
		*m = Meter{Hour: m.Hour, started: true, at: now, idleSince: now, last: r, hour: m.Hour.Of(now)}
		return nil
	}

	if now <= m.at {
		return nil
	}

	restarted := r.Charged < m.last.Charged || r.Limited < m.last.Limited ||
		r.Elapsed != m.last.Elapsed || r.Started < m.last.Started || r.Counted != m.last.Counted
	known := !restarted && now.Sub(m.at) <= m.Hour.Length()/MeterGaps
	idle := known && r.Charged == m.last.Charged && r.Started == m.last.Started &&
		r.Jobs|r.Bytes|m.last.Jobs|m.last.Bytes == 0
	before, hour := m.hour, m.Hour.Of(now)
	if m.windows == nil && (!idle || hour != before) {
		m.openWindows()
	}
	if known && m.windows != nil {
		completed = m.spread(now, r)
	}
	if hour != m.hour {
		completed = m.turn(hour, completed)
	}

	switch {
	case hour != before && idle:
		m.windows, m.idleSince = nil, m.Hour.instantOf(hour)
	case hour != before && !known:
		m.windows, m.idleSince = nil, now
	}

	if !restarted {
		m.limited += r.Limited - m.last.Limited
	}

	m.at, m.last = now, r
	return completed
}

// Current returns the sample of the unfinished hour, or false if none of it has been measured.
func (m *Meter) Current() (HourSample, bool) {
	if m.windows == nil {
		idle := Sample{Limited: m.limited, Counted: m.last.Counted}
		return HourSample{Hour: m.hour, Sample: idle}, m.at > m.idleSince
	}

	s, windows := m.sample(1)
	return HourSample{Hour: m.hour, Sample: s}, windows > 0
}

// openWindows writes the time for which the tenant was idle into windows.
func (m *Meter) openWindows() {
	until := m.at
	m.windows, m.at = new([MeterWindows]window), m.idleSince
	m.spread(until, m.last)
	m.at = until
}

// spread distributes the usage since the last reading over the windows.
func (m *Meter) spread(now cell.Instant, r Reading) (completed []HourSample) {
	// Subtracting cumulative shares keeps rounding from losing any part of the total.
	part := func(total int64, from, until cell.Instant) int64 {
		whole := int64(now.Sub(m.at))
		return arith.MulDiv(total, int64(until.Sub(m.at)), whole) -
			arith.MulDiv(total, int64(from.Sub(m.at)), whole)
	}

	for from := m.at; from < now; {
		if hour := m.Hour.Of(from); hour != m.hour {
			completed = m.turn(hour, completed)
		}
		start := m.Hour.instantOf(m.hour)
		i := m.Hour.windowAt(from.Sub(start))
		until := min(now, start.Add(m.Hour.windowBegins(i+1)))
		m.uncounted = m.uncounted || !r.Counted

		w := &m.windows[i]
		w.charged += part(r.Charged-m.last.Charged, from, until)
		w.started += part(r.Started-m.last.Started, from, until)
		w.covered += int64(until.Sub(from))
		w.jobs, w.bytes = max(w.jobs, m.last.Jobs), max(w.bytes, m.last.Bytes)
		if until == now {
			w.jobs, w.bytes = max(w.jobs, r.Jobs), max(w.bytes, r.Bytes)
		}
		from = until
	}
	return completed
}

// turn ends the hour and begins another.
func (m *Meter) turn(hour int64, completed []HourSample) []HourSample {
	halfWindow := m.Hour.Length() / MeterWindows / 2
	if s, windows := m.sample(halfWindow); windows >= MeterWindowsMin {
		completed = append(completed, HourSample{Hour: m.hour, Sample: s})
	}
	m.hour, *m.windows, m.limited, m.uncounted = hour, [MeterWindows]window{}, 0, false
	return completed
}

// sample summarizes the windows that were measured for at least coveredMin, and counts them.
func (m *Meter) sample(coveredMin time.Duration) (s Sample, windows int) {
	var scratch [3][MeterWindows]int64
	rates, jobs, bytes := scratch[0][:0], scratch[1][:0], scratch[2][:0]
	var total, started, covered int64
	for i := range m.windows {
		w := &m.windows[i]
		if w.covered < int64(coveredMin) {
			continue
		}
		total, started, covered = total+w.charged, started+w.started, covered+w.covered
		rates = append(rates, arith.MulDiv(w.charged, int64(time.Second), w.covered))
		jobs = append(jobs, w.jobs)
		bytes = append(bytes, w.bytes)
	}
	if len(rates) == 0 {
		return Sample{}, 0
	}

	s = Sample{
		Average: Load{
			Compute: cell.Rate(arith.MulDiv(total, int64(time.Second), covered)), Jobs: mean(jobs), Bytes: mean(bytes),
		}.bounded(),
		P95:     Load{Compute: cell.Rate(p95(rates)), Jobs: p95(jobs), Bytes: p95(bytes)}.bounded(),
		Limited: m.limited,
	}
	if !m.uncounted {
		s.Started = min(arith.MulDiv(started, int64(m.Hour.Length()), covered), AmountMax)
		s.Counted = true
	}
	return s, len(rates)
}

func mean(of []int64) int64 {
	total := int64(0)
	for _, n := range of {
		total = arith.Add(total, n)
	}
	return total / int64(len(of))
}

// p95 sorts of and returns its nearest-rank 95th percentile.
func p95(of []int64) int64 {
	slices.Sort(of)
	return of[(len(of)*95+99)/100-1]
}
