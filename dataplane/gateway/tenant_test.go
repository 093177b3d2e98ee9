package gateway

import (
	"context"
	"errors"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// One tenant cannot use up the request limit of an API key that many tenants share.
func TestTenantsShareAKey(t *testing.T) {
	g := open(t, fakeDirectory{}, func(c *Config) {
		c.RequestsPerKeyMax, c.RequestsPerPlatformKeyMax = 50, 80
	})
	caller := func(tenant cell.TenantID) cell.Caller {
		return cell.Caller{Key: "app", Tenant: tenant, Named: true}
	}
	fill := func(tenant cell.TenantID) (n int) {
		for {
			if _, ok := g.enter(caller(tenant)); !ok {
				return n
			}
			n++
		}
	}
	held := map[cell.TenantID]int{}
	for _, tenant := range []cell.TenantID{"loud", "louder", "quiet"} {
		held[tenant] = fill(tenant)
	}
	if held["loud"] != 40 || held["louder"] != 20 || held["quiet"] != 10 {
		t.Errorf("they have %v", held)
	}
	for tenant, n := range held {
		for range n {
			g.leave(caller(tenant))
		}
	}
	if g.inFlight.Len() != 0 {
		t.Errorf("%v in flight at the end", g.inFlight)
	}
}

// fakeAudit stores audit records, or fails.
type fakeAudit struct {
	mu      sync.Mutex
	away    bool
	records []map[string]int64
}

func (f *fakeAudit) RecordAccess(
	_ context.Context, _ string, _ cell.TenantID, calls map[string]int64,
) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.away {
		return errors.New("control is away")
	}
	f.records = append(f.records, maps.Clone(calls))
	return nil
}

func (f *fakeAudit) set(away bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.away = away
}

func (f *fakeAudit) taken() (n int, calls map[string]int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	calls = map[string]int64{}
	for _, r := range f.records {
		for method, count := range r {
			calls[method] += count
		}
	}
	return len(f.records), calls
}

func TestAccesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		audit := &fakeAudit{}
		a := NewAccesses(audit, quiet())
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { a.Run(ctx) })
		operator := cell.Caller{
			Key: "op", Tenant: "acme", Named: true,
			Permissions: []cell.Permission{cell.PermissionOperate},
		}
		read := func() error {
			return a.add(t.Context(), operator, fairleadv1connect.JobServiceGetJobProcedure, false)
		}
		cancel := func() error {
			return a.add(t.Context(), operator,
				fairleadv1connect.JobServiceCancelJobProcedure, true)
		}
		expect := func(when string, records int, gets, cancels int64) {
			t.Helper()
			synctest.Wait()
			if n, calls := audit.taken(); n != records || calls["GetJob"] != gets ||
				calls["CancelJob"] != cancels {
				t.Errorf("%s: %d records of %v", when, n, calls)
			}
		}
		ok := func(err error) {
			t.Helper()
			if err != nil {
				t.Error(err)
			}
		}
		ok(read())
		expect("the first read", 1, 1, 0)
		for range 100 {
			ok(read())
		}
		expect("within the minute", 1, 1, 0)
		time.Sleep(accessWindow + 2*accessSweep)
		expect("after it", 2, 101, 0)
		ok(cancel())
		expect("a change", 3, 101, 1)

		audit.set(true)
		time.Sleep(2*accessWindow + 2*accessSweep)
		ok(read())
		if err := cancel(); connect.CodeOf(err) != connect.CodeUnavailable {
			t.Errorf("a change that cannot be recorded: %v", err)
		}
		audit.set(false)
		time.Sleep(accessWindow + 2*accessSweep)
		expect("once the audit is back", 4, 102, 1)
		ok(cancel())
		expect("a change then", 5, 102, 2)
		ok(cancel())
		stop()
		running.Wait()
		expect("at the end", 6, 102, 3)
	})
}
