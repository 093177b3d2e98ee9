package setting

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// ParseDuration is time.ParseDuration with days, of 24 hours, before the other units: 7d, 1d12h.
func ParseDuration(s string) (time.Duration, error) { return cell.ParseDuration(s) }

// FormatDuration returns the text that [ParseDuration] reads as d.
func FormatDuration(d time.Duration) string { return cell.FormatDuration(d) }
