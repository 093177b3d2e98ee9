package tally

import (
	"iter"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Advance moves a ring of buckets on to number n, and returns its newest bucket. latest is that
// bucket's number. An earlier n counts as latest.
func Advance[T any](ring []T, latest *int64, n int64) *T {
	size := int64(len(ring))
	for *latest = max(*latest, n-size); *latest < n; {
		*latest++
		clear(ring[*latest%size:][:1])
	}
	return &ring[*latest%size]
}

// Recent yields the buckets that a ring still covers at number now.
func Recent[T any](ring []T, latest, now int64) iter.Seq[T] {
	return func(yield func(T) bool) {
		size := int64(len(ring))
		for n := max(0, max(latest, now)-size+1); n <= latest; n++ {
			if !yield(ring[n%size]) {
				return
			}
		}
	}
}

// parts is the number of buckets in a window, which slides by one bucket at a time.
const parts = 60

// Count counts events in a sliding window. Create one with [Over].
type Count struct {
	part   time.Duration
	latest int64 // the last bucket with an event, counted from the epoch
	counts [parts]int64
}

// Over returns a Count over a window of at least one minute.
func Over(window time.Duration) Count { return Count{part: max(time.Minute, window) / parts} }

// Add records n events at now. A time before the last event counts as the time of that event.
func (c *Count) Add(now cell.Instant, n int64) {
	if n != 0 {
		*Advance(c.counts[:], &c.latest, int64(now)/int64(c.part)) += n
	}
}

// Sum returns the number of events in the window that ends now.
func (c *Count) Sum(now cell.Instant) (sum int64) {
	for n := range Recent(c.counts[:], c.latest, int64(now)/int64(c.part)) {
		sum += n
	}
	return sum
}
