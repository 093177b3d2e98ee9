package harness

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
)

// pollInterval is a fraction of what anything takes that a test waits for.
const pollInterval = 5 * time.Millisecond

// Eventually looks at done every few milliseconds until it is true. It fails the test, saying what it waited for, when that takes longer
// than timeout.
func Eventually(tb testing.TB, timeout time.Duration, what string, done func() bool) {
	tb.Helper()
	must(tb, launch.Until(tb.Context(), timeout, pollInterval, func(context.Context) error {
		if done() {
			return nil
		}
		return errors.New("still waiting for: " + what)
	}))
}

// Pause lets d pass: for load to build up to a moment that a random source chose, never for something to have happened.
func Pause(tb testing.TB, d time.Duration) {
	tb.Helper()
	must(tb, client.Pause(tb.Context(), d))
}
