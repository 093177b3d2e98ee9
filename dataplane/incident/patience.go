package incident

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"
)

// This file decides how long the health summary waits for a cell or the control plane. An outage
// must show quickly, but an overloaded leader must not be reported as one.

const (
	// slowCallTimeout replaces callTimeout for a leader that may only be slow.
	slowCallTimeout = 10 * time.Second
	// stallMax is how long such a leader may have ignored the gateway's probes.
	stallMax = 4 * time.Second
)

// lateError says that a cell or the control plane did not respond in time.
type lateError struct {
	waited  time.Duration
	running bool // its leader responds to probes
}

func (e *lateError) Error() string {
	if e.running {
		return fmt.Sprintf("its leader is running, but sent no report within %v: check its CPU, "+
			"memory and disk", e.waited)
	}
	return fmt.Sprintf("there was no response within %v", e.waited)
}

// callPatiently makes one call to a cell, or to the control plane if name is empty. It returns a
// *lateError if it gives up.
func (s *Service) callPatiently(
	ctx context.Context, name string, call func(context.Context) error,
) error {
	// The caller still needs time to use the other responses. Without a deadline, that is unknown.
	began, limit := time.Now(), callTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(max(deadline.Sub(began)/2, callTimeout), slowCallTimeout)
	}

	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	check := time.AfterFunc(callTimeout, func() {
		if s.cfg.Silent(name, stallMax) {
			cancel()
		}
	})
	defer check.Stop()

	err := call(forCell(ctx, name))
	timedOut := ctx.Err() != nil || connect.CodeOf(err) == connect.CodeDeadlineExceeded
	if err == nil || !timedOut {
		return err
	}
	return &lateError{time.Since(began).Round(time.Second), !s.cfg.Silent(name, callTimeout/2)}
}
