package cli

import (
	"strings"
	"time"
)

// ParseTimestamp parses RFC 3339 and the forms of it that databases and languages print, such as
// "2027-01-05 09:00:00+00". It requires a UTC offset, because a time without one is ambiguous, as
// are the names of zones other than UTC.
func ParseTimestamp(text string) (time.Time, bool) {
	text = strings.Join(strings.Fields(strings.ToUpper(text)), " ")
	if rest, ok := strings.CutSuffix(text, "UTC"); ok {
		text = rest + "Z"
	}
	text = strings.Replace(text, "T", " ", 1)

	for _, clock := range []string{time.DateTime, "2006-01-02 15:04"} {
		for _, offset := range []string{"Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " Z07"} {
			if t, err := time.Parse(clock+offset, text); err == nil {
				return t, true
			}
		}
	}
	return time.Time{}, false
}
