package replica

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
)

// submissionsOf returns n calls that are spread evenly over a number of tenants.
func submissionsOf(tenants, n int) []*leader.Call {
	calls := make([]*leader.Call, n)
	for i := range calls {
		job := engine.SubmitFact{Tenant: cell.TenantID(fmt.Sprint("tenant-", i%tenants))}
		calls[i] = &leader.Call{Submit: &leader.Submit{Items: []engine.SubmitFact{job}}}
	}
	return calls
}

func TestGather(t *testing.T) {
	const arrival = 100 * time.Microsecond
	manyTenants := submissionsOf(40, 40)
	report := []*leader.Call{{Report: &leader.Report{}}}
	for name, tc := range map[string]struct {
		answered, waiting, arriving []*leader.Call
		commit, want                time.Duration
	}{
		"a few tenants' flood causes no wait": {
			answered: submissionsOf(3, 500), commit: time.Second,
		},
		"a waiting worker prevents the wait": {
			answered: manyTenants, waiting: report, commit: time.Second,
		},
		"a full inbox prevents the wait": {
			answered: manyTenants, waiting: submissionsOf(1, gatherCallsMax), commit: time.Second,
		},
		"the returning callers end the wait": {
			answered: manyTenants, arriving: manyTenants[:36], commit: time.Second, want: arrival,
		},
		"an arriving worker ends the wait": {
			answered: manyTenants, arriving: report, commit: time.Second, want: arrival,
		},
		"a fast disk shortens the wait": {
			answered: manyTenants, arriving: manyTenants[:35], commit: time.Millisecond,
			want: 2 * time.Millisecond,
		},
		"a stalled disk does not extend it": {
			answered: manyTenants, commit: time.Second, want: gatherTimeMax,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &Replica{wake: make(chan struct{}, 1)}
				r.inbox.inFlight, r.inbox.calls = true, tc.waiting
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				for _, c := range tc.arriving {
					time.AfterFunc(arrival, func() { _ = r.Do(ctx, c) })
				}
				began := time.Now()
				r.gather(crowdSize(tc.answered), tc.commit)
				if got := time.Since(began); got != tc.want {
					t.Errorf("waited %v, want %v", got, tc.want)
				}
			})
		})
	}
}
