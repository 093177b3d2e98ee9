package rejection

import (
	"strconv"
	"strings"
	"time"
)

// retryAfterSecondsMax keeps a delay, and a time that it is added to, from overflowing.
const retryAfterSecondsMax = 1<<31 - 1

// ParseRetryAfter reads a Retry-After header, which has seconds or a date (RFC 9110, section
// 10.2.3). It also accepts what providers send against the standard: a fraction, a numeric time
// zone and RFC 3339. A past date gives 0. The Python and TypeScript SDKs read the same forms.
func ParseRetryAfter(text string, now time.Time) (time.Duration, bool) {
	text = strings.TrimSpace(text)
	if whole, fraction, dotted := strings.Cut(text, "."); isDigits(whole) &&
		(!dotted || isDigits(fraction)) {
		seconds, _ := strconv.ParseFloat(text, 64) // too many digits give +Inf
		return time.Duration(min(seconds, retryAfterSecondsMax) * float64(time.Second)), true
	}

	for _, layout := range [...]string{
		"Mon, 2 Jan 2006 15:04:05 GMT", "Mon, 2 Jan 2006 15:04:05 UTC",
		"Mon, 2 Jan 2006 15:04:05 -0700", time.RFC850, time.ANSIC, time.RFC3339,
	} {
		if at, err := time.Parse(layout, text); err == nil {
			return min(max(0, at.Sub(now)), retryAfterSecondsMax*time.Second), true
		}
	}
	return 0, false
}

func isDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }
