package controlserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// newDirectServer returns a server without HTTP, for a synctest bubble.
func newDirectServer(t *testing.T) (*Server, *fakePolicyStore) {
	t.Helper()
	m := NewMachine()
	received := newFakePolicyStore()
	s, err := newSingle(Config{Log: slog.New(slog.DiscardHandler)},
		&fakeLog{machine: m}, received, m)
	if err != nil {
		t.Fatal(err)
	}
	return s, received
}

func request(id string, weight float64) *fairleadv1.CreateTenantRequest {
	return &fairleadv1.CreateTenantRequest{Id: id, Weight: &weight}
}

// Changes that arrive during a call are sent together, so any number of callers cost two calls.
func TestChangesShareCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, received := newDirectServer(t)
		release := make(chan struct{})
		received.before = func() { <-release }
		var wg sync.WaitGroup
		const callers = 2*policiesPerCall + 1
		for i := range callers {
			wg.Go(func() {
				_, err := s.Tenants().CreateTenant(t.Context(),
					request(fmt.Sprintf("t%04d", i), 1))
				if err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait() // all are committed; one is in its call, the others wait
		close(release)
		wg.Wait()
		if len(received.policies) != callers || received.calls > 4 ||
			received.largest > policiesPerCall {
			t.Errorf("%d tenants in %d calls of at most %d",
				len(received.policies), received.calls, received.largest)
		}
	})
}

// A cell ends up with the last committed policy, however commits and calls interleave.
func TestCellEndsWithTheLatestPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, received := newDirectServer(t)
		if _, err := s.Tenants().CreateTenant(t.Context(), request("acme", 1)); err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		for i := range 200 {
			wg.Go(func() {
				w := float64(i)
				_, err := s.Tenants().UpdateTenant(t.Context(),
					&fairleadv1.UpdateTenantRequest{Id: "acme", Weight: &w})
				if err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		want, _ := s.machine.View().Tenant("acme")
		if got := received.policies["acme"]; got != want.Policy {
			t.Errorf("the cell has %+v, control %+v", got, want.Policy)
		}
	})
}

// A change that does not reach its cell is reported as saved, and is retried until the cell
// confirms it.
func TestCellBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, received := newDirectServer(t)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.Run(ctx) }()
		received.set(errors.New("no leader"))
		_, err := s.Tenants().CreateTenant(t.Context(), request("acme", 2))
		if r := rejection.From(err); connect.CodeOf(err) != connect.CodeUnavailable ||
			r.GetReason() != "CELL_BEHIND" {
			t.Errorf("%v, %v", err, r)
		}
		_, err = s.Tenants().GetTenant(t.Context(),
			&fairleadv1.GetTenantRequest{Id: "acme"})
		if err != nil {
			t.Errorf("not saved: %v", err)
		}
		<-time.After(10 * configureRetryDelay)
		received.set(nil)
		<-time.After(2 * configureRetryDelay)
		if p, ok := received.policy("acme"); !ok || p.Weight != 2000 {
			t.Errorf("the change never reached the cell: %+v", p)
		}
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("Run ended with %v", err)
		}
	})
}

// A caller's cancellation loses no change.
func TestCanceledCallerLosesNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, received := newDirectServer(t)
		release := make(chan struct{})
		received.before = func() { <-release }
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { // its call is under way when its context ends
			if _, err := s.Tenants().CreateTenant(ctx, request("first", 1)); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		wg.Go(func() { // waits for its turn
			_, err := s.Tenants().CreateTenant(ctx, request("second", 1))
			if rejection.From(err).GetReason() != "CELL_BEHIND" {
				t.Error(err)
			}
		})
		synctest.Wait()
		cancel()
		synctest.Wait()
		close(release)
		wg.Wait()
		runCtx, stop := context.WithTimeout(t.Context(), 2*configureRetryDelay)
		defer stop()
		if err := s.Run(runCtx); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		for _, id := range []cell.TenantID{"first", "second"} {
			if _, ok := received.policy(id); !ok {
				t.Errorf("%s never reached the cell", id)
			}
		}
	})
}

// After a restart the cells receive every policy.
func TestConfigureCells(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, received := newDirectServer(t)
		for i := range policiesPerCall + 1 {
			c := command.CreateTenant{
				Tenant: cell.TenantID(fmt.Sprintf("t%04d", i)), Time: 1,
				Values: tenancy.TenantPolicy{Weight: 1},
			}
			if _, err := s.propose(t.Context(), c); err != nil { // committed, and the process ends
				t.Fatal(err)
			}
		}
		received.set(errors.New("no leader"))
		if err := s.ConfigureCells(t.Context()); err == nil {
			t.Error("no error")
		}
		received.set(nil)
		if err := s.ConfigureCells(t.Context()); err != nil {
			t.Error(err)
		}
		if len(received.policies) != policiesPerCall+1 || received.largest > policiesPerCall {
			t.Errorf("%d policies sent, at most %d in one call",
				len(received.policies), received.largest)
		}
		// simulate a flush in progress
		if err := s.leadership.Load().link("cell-1").lock.Acquire(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := s.ConfigureCells(ctx); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

func TestNewTenantDoesNotWaitForManyChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, received := newDirectServer(t)
		var ids []policyRef
		for i := range 5 * policiesPerCall {
			id := cell.TenantID(fmt.Sprintf("t%04d", i))
			if _, err := s.Tenants().CreateTenant(t.Context(), request(string(id), 1)); err != nil {
				t.Fatal(err)
			}
			ids = append(ids, policyRef{tenant: id})
		}
		clear(received.policies)
		received.before = func() { <-time.After(time.Second) }
		l, ended := s.leadership.Load().link("cell-1"), make(chan error)
		go func() { ended <- l.configure(t.Context(), ids...) }()
		synctest.Wait()
		began := time.Now()
		_, err := s.Tenants().CreateTenant(t.Context(), request("new", 1))
		if took := time.Since(began); err != nil || took > 3*time.Second {
			t.Errorf("the new tenant took %v: %v", took, err)
		}

		received.set(errors.New("no leader")) // the remaining changes must not be lost
		if err := <-ended; !errors.Is(err, errCellBehind) {
			t.Errorf("ended with %v", err)
		}
		received.set(nil)
		if err := l.flush(t.Context()); err != nil || len(received.policies) != len(ids)+1 {
			t.Errorf("%d policies were sent: %v", len(received.policies), err)
		}
	})
}

// An overloaded cell fails some call of every long series. Starting over would never reach the end.
func TestRetryContinuesAfterTheConfirmedPolicies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, received := newDirectServer(t)
		var ids []policyRef
		for i := range 2*policiesPerCall + 1 {
			id := fmt.Sprintf("t%04d", i)
			if _, err := s.Tenants().CreateTenant(t.Context(), request(id, 1)); err != nil {
				t.Fatal(err)
			}
			ids = append(ids, policyRef{tenant: cell.TenantID(id)})
		}

		clear(received.policies)
		calls := 0
		received.before = func() {
			received.set([]error{nil, context.DeadlineExceeded}[calls%2])
			calls++
		}

		link := s.leadership.Load().link(s.cfg.OnlyCell)
		link.add(ids...)
		var err error
		for range 3 {
			err = link.flush(t.Context())
		}
		if err != nil || len(received.policies) != len(ids) {
			t.Errorf("the cell has %d of %d policies: %v", len(received.policies), len(ids), err)
		}
	})
}
