package client_test

import (
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/dataplane/client"
)

func TestRatesAreWaitedForAndQuotasAreNot(t *testing.T) {
	transient := map[string]bool{"submit_rate": true, "quota_share": true, "quota": false}
	for limit, want := range transient {
		e := &client.Error{
			Code: connect.CodeResourceExhausted, Limit: limit, RetryAfter: time.Second,
		}
		if got := client.Transient(e); got != want {
			t.Errorf("a rejection for %s is retried: %v", limit, got)
		}
	}
}
