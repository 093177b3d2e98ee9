package harness

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
)

// pollInterval is much shorter than anything that a test waits for. It is longer in a simulation,
// where a poll costs CPU time but no simulated time.
func pollInterval(tb testing.TB) time.Duration {
	if Simulated(tb) {
		return 100 * time.Millisecond
	}
	return 5 * time.Millisecond
}

// Eventually polls done until it is true. After timeout it fails the test with the description
// what.
func Eventually(tb testing.TB, timeout time.Duration, what string, done func() bool) {
	tb.Helper()
	must(tb, launch.Until(tb.Context(), timeout, pollInterval(tb), func(context.Context) error {
		if done() {
			return nil
		}
		return errors.New("still waiting for: " + what)
	}))
}

// EventuallySucceeds repeats try until it returns nil. After timeout it fails the test with the
// description what and the last error.
func EventuallySucceeds(tb testing.TB, timeout time.Duration, what string, try func() error) {
	tb.Helper()
	must(tb, launch.Until(tb.Context(), timeout, pollInterval(tb), func(context.Context) error {
		if err := try(); err != nil {
			return fmt.Errorf("still waiting for: %s: the last attempt failed: %w", what, err)
		}
		return nil
	}))
}

// Pause sleeps for d. Use it to let load build until a randomly chosen moment, never to wait for an
// event.
func Pause(tb testing.TB, d time.Duration) {
	tb.Helper()
	must(tb, client.Pause(tb.Context(), d))
}
