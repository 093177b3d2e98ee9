package headroom

import "github.com/fairlead/fairlead/cell"

// Mean is the mean over time of a number of slots, during its recent changes.
type Mean struct {
	changed              cell.Instant
	slotSeconds, seconds float64 // decaying sums
}

// Observe records the number of slots since the previous call.
func (m *Mean) Observe(now cell.Instant, slots int64) {
	if m.changed != 0 && now > m.changed {
		lasted := now.Sub(m.changed).Seconds()
		m.slotSeconds += float64(slots)*lasted - m.slotSeconds/memory
		m.seconds += lasted - m.seconds/memory
	}
	m.changed = now
}

// Slots returns the mean, or 0 if no time has passed.
func (m *Mean) Slots() float64 {
	if m.seconds == 0 {
		return 0
	}
	return m.slotSeconds / m.seconds
}
