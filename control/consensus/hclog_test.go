package consensus

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestRaftLoggerDoesNotRepeatTheTimeKey(t *testing.T) {
	var out strings.Builder
	l := newRaftLogger(slog.New(slog.NewJSONHandler(&out, nil)), "raft")

	l.Warn("failed to contact", "server-id", "a", "time", time.Second)

	if strings.Count(out.String(), `"time":`) != 1 {
		t.Errorf("the line is %s", &out)
	}
}
