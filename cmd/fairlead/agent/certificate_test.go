package agent

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// An expiring certificate is logged daily for 30 days, and every ten minutes after it expires,
// until it is replaced.
func TestCertificateWatch(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(slog.NewTextHandler(&out, nil))
	begin := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	expires := begin.Add(40 * 24 * time.Hour)
	var w certificateWatch
	count := func(from, to time.Duration, expires time.Time) (warnings, errors int) {
		out.Reset()
		for at := from; at < to; at += time.Minute {
			w.check(t.Context(), log, begin.Add(at), expires)
		}
		return strings.Count(out.String(), "level=WARN"), strings.Count(out.String(), "level=ERROR")
	}
	const day = 24 * time.Hour
	for _, c := range []struct {
		name             string
		from, to         time.Duration
		expires          time.Time
		warnings, errors int
	}{
		{"long before", 0, 10 * day, expires, 0, 0},
		{"in the last 30 days", 10 * day, 40 * day, expires, 30, 0},
		{"in the hour after", 40 * day, 40*day + time.Hour, expires, 0, 6},
		{"with a new one", 40*day + time.Hour, 41 * day, expires.Add(365 * day), 0, 0},
		{"with a new one that is short", 41 * day, 41*day + time.Hour, expires.Add(10 * day), 1, 0},
	} {
		warnings, errors := count(c.from, c.to, c.expires)
		if warnings != c.warnings || errors != c.errors {
			t.Errorf("%s: %d warnings and %d errors, want %d and %d",
				c.name, warnings, errors, c.warnings, c.errors)
		}
	}
}
