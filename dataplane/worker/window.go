package worker

import (
	"math/bits"
	"time"
)

const (
	// windowMax limits prefetch by time. It is the most that a cell accepts.
	windowMax = 1000
	// horizonsPerPeriod is the length of one measurement, in units of Config.PrefetchTime. A job
	// that has waited that long for a slot is overdue.
	horizonsPerPeriod = 5
	// shrinkPeriods is the length of a measurement that may shrink the window while most slots are
	// free. Such a worker is waiting for its cells, so a single period may have few jobs or none.
	shrinkPeriods = 5
	// idlePeriods is how long a measurement stays valid when no Report is answered.
	idlePeriods = 10
	// stallPeriods is how long the window stays at its minimum after jobs were returned. Without
	// it, a mix of short and long jobs would be leased and returned over and over.
	stallPeriods = 100
)

// window decides how many jobs a worker holds beyond its slots: as many as it starts within the
// horizon. It reads no clock, and its session's lock guards it.
type window struct {
	slots    int
	min, max int // equal for a fixed prefetch
	horizon  time.Duration
	size     int

	sample    sample
	lastStart time.Time
	growAfter time.Time
}

// sample holds the measurements since the window was last resized.
type sample struct {
	since   time.Time
	jobs    int           // finished jobs
	run     time.Duration // their time in handlers
	queued  time.Duration // time during which some job waited for a slot
	heldMax int
}

// newWindow takes a configuration with its defaults filled in.
func newWindow(cfg Config, now time.Time) window {
	w := window{
		slots: cfg.Slots, min: cfg.Prefetch, max: cfg.Prefetch, size: cfg.Prefetch,
		horizon: cfg.PrefetchTime, sample: sample{since: now},
	}
	if cfg.PrefetchTime > 0 && cfg.Prefetch > 0 {
		w.max = max(w.min, windowMax)
	}
	return w
}

func (w *window) period() time.Duration  { return horizonsPerPeriod * w.horizon }
func (w *window) idleMax() time.Duration { return idlePeriods * w.period() }
func (w *window) grown() bool            { return w.size > w.min }

// holds notes how many leases the worker holds.
func (w *window) holds(n int) { w.sample.heldMax = max(w.sample.heldMax, n) }

// started notes that a job got a slot.
func (w *window) started(now, granted time.Time) {
	w.sample.queued += min(now.Sub(granted), now.Sub(w.lastStart))
	w.lastStart = now
}

// ended notes that a handler returned.
func (w *window) ended(run time.Duration) {
	w.sample.jobs++
	w.sample.run += run
}

// resize sets the size from the sample, at most once a period. running counts the busy slots.
func (w *window) resize(now time.Time, running int) {
	age := now.Sub(w.sample.since)
	if w.min == w.max || age < w.period() {
		return
	}

	size := w.measure(now)
	if size < w.size && 2*running < w.slots && age < shrinkPeriods*w.period() {
		return
	}
	w.size, w.sample = size, sample{since: now}
}

// measure returns the size that the sample supports.
func (w *window) measure(now time.Time) int {
	s := w.sample
	if now.Before(w.growAfter) {
		return w.min
	}

	// Run times alone overestimate throughput when long jobs occupy some slots or there are more
	// slots than CPU cores. The queue's speed reflects both. While the queue is empty, the window's
	// jobs are in transit to or from the cell and not waiting for a slot.
	filled := min(1, float64(s.queued)/float64(now.Sub(s.since)))
	busy := max(s.run/time.Duration(w.slots), time.Duration(filled*float64(s.queued)), 1)
	fits := int64(s.jobs) * int64(w.horizon) / int64(busy)
	// Grow only a window that was used. Otherwise it would admit too much of the next burst, whose
	// jobs may be long.
	used := int64(s.heldMax - w.slots)
	if used >= int64(w.size) {
		used += int64(w.slots / 2) // doubling all that is held takes fewer periods
	}
	if n := min(fits, 2*used); n > 0 {
		// Powers of two make changes rare. Each costs a call to the cell.
		return max(w.min, int(min(int64(1)<<(bits.Len64(uint64(n))-1), int64(w.max))))
	}
	return w.min
}

// expire drops a size that no recent measurement supports.
func (w *window) expire(now time.Time) {
	if now.Sub(w.sample.since) >= w.idleMax() {
		w.reset(now)
	}
}

// stalled notes that the jobs held took much longer than expected.
func (w *window) stalled(now time.Time) {
	w.reset(now)
	w.growAfter = now.Add(stallPeriods * w.period())
}

func (w *window) reset(now time.Time) { w.size, w.sample = w.min, sample{since: now} }
