package controlserver

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	resendCalls   = 6
	resendTenants = resendCalls * policiesPerCall
	resendCall    = time.Second // the duration of each call
)

// failover is a new leader with a slow cell that has missed every policy.
type failover struct {
	*Server
	t        *testing.T
	received *fakePolicyStore
	link     *cellLink
	calls    atomic.Int64
}

func afterFailover(t *testing.T, test func(*testing.T, *failover)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &failover{t: t}
		f.Server, f.received = newDirectServer(t)
		for i := range resendTenants {
			f.commitOnly(command.CreateTenant{
				Tenant: tenantNumber(i), Time: 1, Values: tenancy.TenantPolicy{Weight: 1},
			})
			if err := f.topology.assignOnlyCell(t.Context(), tenantNumber(i)); err != nil {
				t.Fatal(err)
			}
		}

		f.link = f.leadership.Load().link(f.cfg.OnlyCell)
		test(t, f)
	})
}

func (f *failover) commitOnly(c command.Command) {
	f.t.Helper()
	if _, err := f.propose(f.t.Context(), c); err != nil {
		f.t.Fatal(err)
	}
}

// start begins the resend. outcome decides each call, by its number from 1.
func (f *failover) start(outcome func(call int64) error) {
	f.received.before = func() {
		<-time.After(resendCall)
		f.received.set(outcome(f.calls.Add(1)))
	}

	var running sync.WaitGroup
	running.Go(func() { f.link.run(f.t.Context(), f.Server) })
	f.t.Cleanup(running.Wait)
	synctest.Wait()
}

func everyCallSucceeds(int64) error { return nil }

// wantCurrentAfter waits, and checks that the cell has exactly the committed policies.
func (f *failover) wantCurrentAfter(wait time.Duration) {
	f.t.Helper()
	<-time.After(wait)

	view := f.machine.View()
	for row := range view.Tenants("") {
		want, _ := view.PolicyIn(row.ID(), f.cfg.OnlyCell)
		if got, ok := f.received.policy(row.ID()); got != want {
			f.t.Fatalf("the policy of %s is not current (present: %v)", row.ID(), ok)
		}
	}
}

// wantPromptChanges checks that each change waits only for the call in progress and for its own.
func (f *failover) wantPromptChanges() {
	f.t.Helper()
	prompt := func(name string, change func(context.Context) error) {
		before := f.calls.Load()
		if err := change(f.t.Context()); err != nil || f.calls.Load()-before > 2 {
			f.t.Errorf("%s waited for %d calls: %v", name, f.calls.Load()-before, err)
		}
	}

	prompt("a sign-up", func(ctx context.Context) error {
		return second(f.Tenants().CreateTenant(ctx, request("new", 1)))
	})
	for _, id := range []cell.TenantID{tenantNumber(0), tenantNumber(resendTenants - 1)} {
		prompt("a pause", func(ctx context.Context) error {
			return second(f.Tenants().PauseTenant(ctx, &pb.PauseTenantRequest{Id: string(id)}))
		})
	}
}

func TestChangesPassTheResend(t *testing.T) {
	afterFailover(t, func(_ *testing.T, f *failover) {
		f.start(everyCallSucceeds)
		f.wantPromptChanges()
		f.wantCurrentAfter(time.Minute)
	})
}

func TestChangesPassTheResendAfterAnOutage(t *testing.T) {
	afterFailover(t, func(_ *testing.T, f *failover) {
		const failures = 2 * resendCalls
		f.start(func(call int64) error {
			if call <= failures {
				return errors.New("no leader")
			}
			return nil
		})

		<-time.After(failures*(resendCall+configureRetryDelay) + resendCall/2)
		f.wantPromptChanges()
		f.wantCurrentAfter(time.Minute)
	})
}

func TestResendContinuesAfterErrors(t *testing.T) {
	afterFailover(t, func(t *testing.T, f *failover) {
		f.start(func(call int64) error { return []error{nil, context.DeadlineExceeded}[call%2] })
		f.wantCurrentAfter(time.Minute)
		if calls := f.calls.Load(); calls != 2*resendCalls || f.link.isRefreshing() {
			t.Errorf("want the resend to be complete after %d calls, got %d", 2*resendCalls, calls)
		}
	})
}

func TestResendReachesEveryTenantOfACellThatKeepsElecting(t *testing.T) {
	afterFailover(t, func(_ *testing.T, f *failover) {
		f.start(func(call int64) error {
			if call%3 != 0 {
				return nil
			}
			f.link.reset()
			return errors.New("no leader")
		})
		f.wantCurrentAfter(30 * resendCall)
	})
}

func TestResetDuringAResendRepeatsTheConfirmedPolicies(t *testing.T) {
	afterFailover(t, func(_ *testing.T, f *failover) {
		f.start(everyCallSucceeds)
		<-time.After(3 * resendCall)
		f.commitOnly(command.PauseOperation{Operation: "export", Time: 1})
		f.link.reset()
		f.wantCurrentAfter(time.Minute)
	})
}

func TestOnlyARoutineResendYieldsToPlacement(t *testing.T) {
	afterFailover(t, func(t *testing.T, f *failover) {
		f.leadership.Load().placer.building.Store(true)
		f.start(everyCallSucceeds)
		<-time.After(2*(resendCall+refreshYield) + resendCall/2)
		if calls := f.calls.Load(); calls > 3 {
			t.Errorf("the resend made %d calls without a pause", calls)
		}

		f.commitOnly(command.PauseOperation{Operation: "export", Time: 1})
		f.link.refresh()
		f.wantCurrentAfter((resendCalls + 2) * resendCall)
	})
}

// The first tenant's reservation fits only once the cell has the last tenant's.
func TestResendDeliversPoliciesThatFitOnlyTogether(t *testing.T) {
	afterFailover(t, func(t *testing.T, f *failover) {
		parent := cell.OrganizationID("parent")
		reserve := func(tenant int, rate cell.Rate) {
			f.commitOnly(command.UpdateTenant{
				Tenant: tenantNumber(tenant), Organization: &parent, Time: 1,
				Set:    1 << tenancy.SettingReservationBatch,
				Values: tenancy.TenantPolicy{Reservation: [2]cell.Rate{0, rate}},
			})
		}

		whole := [2]cell.Rate{0, 100}
		f.commitOnly(command.CreateOrganization{
			Organization: parent, Weight: 1, Reservation: whole, Time: 1,
		})
		reserve(resendTenants-1, 100)
		if err := f.ConfigureCells(t.Context()); err != nil {
			t.Fatal(err)
		}

		reserve(resendTenants-1, 0)
		reserve(0, 100)
		f.link.reset()
		f.start(everyCallSucceeds)
		f.wantCurrentAfter(rejectedRetryDelay)

		synctest.Wait()
		if got := f.received.organizations[parent].Reservation; got != whole {
			t.Errorf("the organization reserves %v in the cell, want %v", got, whole)
		}
	})
}
