package agent

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A long startup logs its progress periodically, and a short one logs nothing.
func TestStartupProgress(t *testing.T) {
	for lasts, lines := range map[time.Duration]int{
		time.Second: 0, slowStartInterval + time.Second: 1, time.Hour + time.Second: 360,
	} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			started := logSlowStart(t.Context(), slog.New(slog.NewTextHandler(&log, nil)), "state")
			time.Sleep(lasts)
			started()
			if n := strings.Count(log.String(), "still starting"); n != lines {
				t.Errorf("%d lines of a start of %v, not %d", n, lasts, lines)
			}
		})
	}
}
