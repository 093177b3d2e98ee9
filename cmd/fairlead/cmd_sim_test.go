package main

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// crowd has enough jobs for a simulation to report progress.
const crowd = "workers: {slots: 100}\ncohorts:\n  - name: crowd\n    arrivals: {at: 0s, jobs: 20000}\n    service: 1ms\n"

// A long run reports progress on standard error, in place on a terminal, without changing its
// result.
func TestSimProgress(t *testing.T) {
	inEmptyDir(t)
	if err := os.WriteFile("crowd.yaml", []byte(crowd), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, talks := range map[string]bool{"terminal": true, "pipe": false} {
		t.Run(name, func(t *testing.T) {
			a, out, talk := fakeApp("")
			a.Interactive = talks
			now := time.Unix(0, 0)
			a.Now = func() time.Time {
				now = now.Add(cli.ProgressLogInterval)
				return now
			}
			code := a.execute(t.Context(), []string{"sim", "run", "crowd.yaml", "--policy", "fifo"})
			if code != failure.OK {
				t.Fatalf("exit code %d:\n%s", code, talk)
			}
			if !strings.Contains(talk.String(), "crowd under fifo: 4096 of 20000 jobs, 20 %") ||
				strings.Contains(talk.String(), "\r") != talks {
				t.Errorf("wrong progress output: %q", talk)
			}
			if !strings.HasPrefix(out.String(), "crowd; 20,000 jobs on 100 slots\n") {
				t.Errorf("wrong output: %q", out)
			}
		})
	}
}

// An interrupt stops a running simulation.
func TestSimInterrupted(t *testing.T) {
	inEmptyDir(t)
	if err := os.WriteFile("crowd.yaml", []byte(crowd), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(failure.ErrInterrupted)
	a, out, talk := fakeApp("")
	code := a.execute(ctx, []string{"sim", "run", "crowd.yaml", "--policy", "fifo"})
	if code != failure.Interrupted || out.Len() > 0 {
		t.Errorf("exit code %d, with %q and %q", code, out, talk)
	}
}
