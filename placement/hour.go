package placement

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// HourLength is the length of a demand hour, the unit of samples, profiles and whale detection. The
// zero value is a real hour; shorter values are for demos. Writers and readers of profiles must
// agree on it, and profiles recorded with another length are meaningless.
type HourLength time.Duration

// The limits of an [HourLength]. Measurements over less than a second are noise.
const (
	HourMin = HourLength(time.Second)
	HourMax = HourLength(time.Hour)
)

// Length returns how long an hour is.
func (h HourLength) Length() time.Duration {
	if h <= 0 {
		return time.Duration(HourMax)
	}
	return time.Duration(h)
}

// Of returns the hour since the Unix epoch that an instant is in.
func (h HourLength) Of(now cell.Instant) int64 {
	length := int64(h.Length())
	hour := int64(now) / length
	if int64(now)%length < 0 {
		hour--
	}
	return hour
}

// PerSecond converts a count per hour, such as [Sample.Started], to a count per second.
func (h HourLength) PerSecond(n int64) float64 { return float64(n) / h.Length().Seconds() }

// instantOf returns when an hour begins.
func (h HourLength) instantOf(hour int64) cell.Instant {
	return cell.Instant(0).Add(time.Duration(hour) * h.Length())
}

// windowAt returns the window that contains an offset into the hour.
func (h HourLength) windowAt(after time.Duration) int {
	return int(int64(after) * MeterWindows / int64(h.Length()))
}

// windowBegins returns the offset of window i into the hour, rounded up to a nanosecond.
func (h HourLength) windowBegins(i int) time.Duration {
	return (time.Duration(i)*h.Length() + MeterWindows - 1) / MeterWindows
}

// note returns a remark about a nonstandard hour length, or "".
func (h HourLength) note() string {
	if h.Length() == time.Duration(HourMax) {
		return ""
	}
	return fmt.Sprintf(" (hours of %v each)", h.Length())
}
