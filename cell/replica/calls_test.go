package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell/leader"
)

// A sole voter waits minutes for its disk. Meanwhile callers time out and try again, and no limit
// counts the submissions that they leave behind.
func TestStallKeepsNoAbandonedSubmissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 2 * time.Second
		r := &Replica{wake: make(chan struct{}, 1)} // no run loop empties its inbox
		abandon := func(c *leader.Call) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			if err := r.Do(ctx, c); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("got %v, want a timeout", err)
			}
		}

		for _, c := range submissionsOf(1, 2) {
			abandon(c)
		}
		if got := len(r.inbox.calls); got != 2 {
			t.Fatalf("a short delay kept %d of 2 submissions", got)
		}

		for _, c := range submissionsOf(1, 80) {
			abandon(c)
		}
		if got := len(r.inbox.calls); got != 2 {
			t.Fatalf("a stall kept %d submissions, want only the first 2", got)
		}

		abandon(&leader.Call{Report: &leader.Report{}})
		if got := len(r.inbox.calls); got != 3 {
			t.Error("a stall dropped a worker's report")
		}
	})
}
