package tenancy

import (
	"fmt"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// submitRateSecondsMax is the longest period of a rate limit. Quotas cover longer periods.
const submitRateSecondsMax = 60 * 60

// SubmitRate is a tenant's rate limit: Jobs submissions in Seconds seconds. It is one setting,
// stored as two terms.
type SubmitRate struct{ Jobs, Seconds int64 }

// ParseRatePeriod returns the seconds in the period of a rate, such as the m of 100/m or the 10s of
// 3/10s. It reports false unless the period is a whole number of seconds, up to an hour.
func ParseRatePeriod(text string) (seconds int64, ok bool) {
	switch text {
	case "s", "sec", "second":
		text = "1s"
	case "m", "min", "minute":
		text = "1m"
	case "h", "hour":
		text = "1h"
	}
	d, err := cell.ParseDuration(text)
	seconds = int64(d / time.Second)
	return seconds, err == nil && d%time.Second == 0 && seconds > 0 && seconds <= submitRateSecondsMax
}

// ParseSubmitRate reads a rate such as 100/m, or a number of jobs per second. It returns a
// *[cell.FieldError].
func ParseSubmitRate(field, text string) (SubmitRate, error) {
	count, period, hasPeriod := strings.Cut(text, "/")
	if !hasPeriod {
		period = "s"
	}

	seconds, ok := ParseRatePeriod(period)
	if !ok {
		return SubmitRate{}, notA(field, text, "a rate per second, minute or hour",
			"write it as 10/s, 100/m or 500/h; for a daily or monthly limit, use --quota")
	}

	jobs, err := AllTerms()[TermSubmitRate-1].Parse(field, count)
	if err != nil && strings.Contains(count, ".") {
		return SubmitRate{}, notA(field, text, "a whole number",
			"use a longer period, such as 30/m for 0.5 per second")
	}
	if jobs%seconds == 0 { // 600/m is stored as 10/s
		jobs, seconds = jobs/seconds, 1
	}
	return SubmitRate{Jobs: jobs, Seconds: seconds}, err
}

// String returns the text that [ParseSubmitRate] reads.
func (r SubmitRate) String() string {
	seconds := max(r.Seconds, 1)
	switch {
	case r.Jobs%seconds == 0:
		return FormCount.Format(r.Jobs / seconds)
	case seconds == 60:
		return fmt.Sprintf("%d/m", r.Jobs)
	case seconds == 60*60:
		return fmt.Sprintf("%d/h", r.Jobs)
	default:
		return fmt.Sprintf("%d/%ds", r.Jobs, seconds)
	}
}

// PerSeconds describes the period of a rate, as in "per minute".
func PerSeconds(seconds int64) string {
	switch seconds {
	case 0, 1:
		return "per second"
	case 60:
		return "per minute"
	case 60 * 60:
		return "per hour"
	default:
		return fmt.Sprintf("per %d seconds", seconds)
	}
}

// SubmitRate returns the rate limit. Its Jobs are 0 if there is none.
func (ts Terms) SubmitRate() SubmitRate {
	return SubmitRate{Jobs: ts.Of(TermSubmitRate), Seconds: ts.Or(TermSubmitRateSeconds, 1)}
}

// SetSubmitRate sets the rate limit.
func (ts *Terms) SetSubmitRate(r SubmitRate) {
	if r.Seconds == 1 {
		r.Seconds = 0
	}
	ts.Set(TermSubmitRate, r.Jobs)
	ts.Set(TermSubmitRateSeconds, r.Seconds)
}

type submitRateValue struct{ terms *Terms }

func (v submitRateValue) String() string { return v.terms.SubmitRate().String() }

func (v submitRateValue) parse(field, text string) error {
	r, err := ParseSubmitRate(field, text)
	v.terms.SetSubmitRate(r)
	return err
}
