package client

import (
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
)

func TestATenantsLimitLeavesTheBudgetToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRetrier(Config{RetryBurst: 1, RetryFloor: 0.001}.withDefaults())
		limit := &Error{
			Code: connect.CodeResourceExhausted, Scope: "tenant", RetryAfter: time.Second,
		}
		away := &Error{Code: connect.CodeUnavailable}
		for i, e := range []*Error{limit, limit, away, away} {
			if got := r.tries().again(t.Context(), e); got != (i < 3) {
				t.Errorf("refusal %d is retried: %v", i, got)
			}
		}
	})
}
