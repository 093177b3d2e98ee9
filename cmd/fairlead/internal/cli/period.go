package cli

import (
	"cmp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// PeriodFlags are the flags that select a period in the past.
type PeriodFlags struct{ Since, until AgoValue }

// Add adds the flags to cmd.
func (p *PeriodFlags) Add(cmd *cobra.Command, sinceUsage string) {
	f := cmd.Flags()
	f.Var(&p.Since, "since", sinceUsage)
	f.Var(&p.until, "until", "end of the period: a `time`, a date or a duration ago (default now)")
}

// Bounds returns the start and end of the period. Each is nil if it was not given.
func (p *PeriodFlags) Bounds(now time.Time) (from, to *timestamppb.Timestamp, err error) {
	from, to = p.Since.At(now), p.until.At(now)
	end := cmp.Or(to, timestamppb.New(now)).AsTime()
	if from != nil && !from.AsTime().Before(end) {
		err = failure.Usagef("use an earlier start, such as --since 2h --until 1h",
			"the period starts at %s and ends at %s", UTCText(from.AsTime()), UTCText(end))
	}
	return from, to, err
}

// UTCText formats a time in RFC 3339 form in UTC.
func UTCText(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// StampText formats a time without its age, for output that is saved and read later.
func StampText(t *timestamppb.Timestamp) string {
	if t == nil {
		return output.None
	}
	return UTCText(t.AsTime())
}

// AgoValue is a flag that takes a point in time, a date in UTC, or a duration before now.
type AgoValue struct {
	TimeValue

	timeOfDay bool // Offset is a UTC time of day, and means its latest occurrence
}

// Set implements [pflag.Value].
func (v *AgoValue) Set(s string) error {
	*v = AgoValue{}
	for _, layout := range []string{"15:04", time.TimeOnly} {
		if t, err := time.Parse(layout, s); err == nil {
			v.Given, v.timeOfDay, v.Offset = true, true, t.Sub(t.Truncate(24*time.Hour))
			return nil
		}
	}

	for _, layout := range []string{time.DateOnly, time.DateTime, "2006-01-02 15:04"} {
		if t, err := time.Parse(layout, strings.Replace(s, "T", " ", 1)); err == nil {
			s = UTCText(t)
		}
	}

	if err := v.TimeValue.Set(s); err != nil {
		return BadValue("expected a time or a duration",
			"use a time such as 2030-01-31T15:04:05Z, or a duration ago such as 90s, 24h or 7d")
	}

	// As the end of a period, either would select everything.
	if v.Offset < 0 {
		return BadValue("the duration is negative", "write how long ago it was, such as 7d")
	}
	if t, ok := ParseTimestamp(s); ok && t.IsZero() {
		return BadValue("it is the zero time", "use a time such as 2030-01-31T15:04:05Z")
	}
	return nil
}

// At returns the time, or nil if the flag was not given.
func (v *AgoValue) At(now time.Time) *timestamppb.Timestamp {
	switch {
	case !v.Given:
		return nil
	case v.timeOfDay:
		return timestamppb.New(now.Add(-v.Offset).Truncate(24 * time.Hour).Add(v.Offset))
	case !v.Time.IsZero():
		return timestamppb.New(v.Time)
	default:
		return timestamppb.New(now.Add(-v.Offset))
	}
}

// InstantOrZero converts a timestamp. Only nil converts to 0.
func InstantOrZero(t *timestamppb.Timestamp) cell.Instant {
	if t == nil {
		return 0
	}
	return max(1, cell.InstantOf(t.AsTime()))
}
