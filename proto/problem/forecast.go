package problem

import (
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
)

// ForecastTime words a time in a forecast as a delay. A time of day would soon be in the past, and
// would be wrong for a mitigation that is applied later.
func ForecastTime(from, at time.Time) string {
	delay := max(time.Second, at.Sub(from).Round(time.Second))
	if delay >= 5*time.Minute {
		delay = delay.Round(time.Minute)
	}
	return "after about " + display.Duration(delay)
}
