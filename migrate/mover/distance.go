package mover

import "time"

// A lane's exports follow each other, and so do its imports. To reach the throttle's rate, each
// call must therefore carry what the throttle allows during one round trip.
const (
	// roundTripMargin allows for the time that a call takes beyond the round trip.
	roundTripMargin = 1.5
	// callBytesMax is the most that a cell exports at once. It limits a lane to 25 MiB/s at a round
	// trip of 40 ms.
	callBytesMax = 1 << 20
)

// roundTrip is the duration of the fastest call to a cell, or 0 before the first. An average would
// grow with the size of the calls, and then make them larger still.
type roundTrip time.Duration

func (r *roundTrip) observe(took time.Duration) {
	if *r == 0 || roundTrip(took) < *r {
		*r = roundTrip(took)
	}
}

// callBytes returns the size of a call that sustains a rate in bytes per second.
func (r *roundTrip) callBytes(rate float64) int {
	return int(min(callBytesMax, rate*time.Duration(*r).Seconds()*roundTripMargin))
}

// exported records the duration of a call to the source.
func (t *throttle) exported(took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.source.observe(took)
}

// imported records the duration of a call to the target.
func (t *throttle) imported(took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.target.observe(took)
}

// sizes returns the bytes to export at a time, and the fewest to import at a time.
func (t *throttle) sizes() (piece, chunk int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(pieceBytes, t.source.callBytes(t.rate)), t.target.callBytes(t.rate)
}
