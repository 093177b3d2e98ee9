package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"
)

// startStepMax is how long a step of a single server's start is repeated. It exceeds the time for
// which a log waits for one write.
const startStepMax = 4 * time.Minute

// outlastSlowDisk repeats an idempotent step of the start while it times out. The control plane
// gives a cell only seconds to respond, but a cell in this process is merely waiting for its disk.
func outlastSlowDisk(ctx context.Context, step func(context.Context) error) error {
	began := time.Now()
	for timedOut := false; ; {
		err := step(ctx)

		// The change of an attempt that timed out may commit late, and conflict with its repetition.
		mayConflict := timedOut && err != nil
		timedOut = errors.Is(err, context.DeadlineExceeded) ||
			connect.CodeOf(err) == connect.CodeDeadlineExceeded
		if (!timedOut && !mayConflict) || ctx.Err() != nil {
			return err
		}
		if time.Since(began) >= startStepMax {
			return fmt.Errorf("no attempt in %s finished in time; check the disk's speed: %w",
				startStepMax, err)
		}
	}
}

// applyPolicy applies the objects of the configured policy.
func (a *Agent) applyPolicy(ctx context.Context) error {
	return a.control.server.ApplyPolicy(ctx, a.settings.Objects)
}
