package controlserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// recordedCell is a cell that records the contents of its link's calls. The link has no goroutine,
// so only the test makes calls.
type recordedCell struct {
	localDialer

	t       *testing.T
	lead    *leadership
	link    *cellLink
	calls   []string
	outcome func(call string) error
}

// fullResend is the sequence of calls to a cell that has nothing.
const fullResend = "draining; budget sms; organization group; ash elm oak"

func withRecordedCell(t *testing.T, test func(*testing.T, *recordedCell)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		check := func(_ any, err error) {
			if err != nil {
				t.Fatal(err)
			}
		}

		ctx, m, c := t.Context(), NewMachine(), &recordedCell{t: t}
		s, err := New(Config{Log: slog.New(slog.DiscardHandler), OnlyCell: onlyCell, Dialer: c},
			&fakeLog{machine: m}, m)
		check(s, err)

		check(s.Budgets().CreateBudget(ctx, &pb.CreateBudgetRequest{Id: "sms", Limit: "5"}))
		check(s.Organizations().CreateOrganization(ctx, &pb.CreateOrganizationRequest{Id: "group"}))
		for _, id := range []string{"ash", "elm", "oak"} {
			check(s.Tenants().CreateTenant(ctx, &pb.CreateTenantRequest{Id: id, Organization: "group"}))
		}
		check(nil, s.ConfigureCells(ctx))

		c.lead = s.leadership.Load()
		c.link = c.lead.link(onlyCell)
		c.calls = nil
		test(t, c)
	})
}

func (c *recordedCell) Tenancy(cell.ID, []state.Agent) rpc.TenancyServiceClient { return c }

func (c *recordedCell) Configure(
	_ context.Context, r *pb.ConfigureRequest,
) (*pb.ConfigureResponse, error) {
	var parts []string
	if r.Draining != nil {
		parts = append(parts, "draining")
	}
	for _, o := range r.GetOrganizations() {
		parts = append(parts, "organization", o.GetOrganization())
	}
	for _, p := range r.GetTenants() {
		parts = append(parts, p.GetTenant())
	}
	return &pb.ConfigureResponse{}, c.record(parts)
}

func (c *recordedCell) ShareBudgets(
	ctx context.Context, r *pb.ShareBudgetsRequest,
) (*pb.ShareBudgetsResponse, error) {
	var parts []string
	for _, share := range r.GetShares() {
		parts = append(parts, "budget", share.GetId())
	}
	if err := c.record(parts); err != nil {
		return nil, err
	}
	return new(fakeAgents).ShareBudgets(ctx, r)
}

func (c *recordedCell) record(parts []string) error {
	call := strings.Join(parts, " ")
	c.calls = append(c.calls, call)
	if c.outcome == nil {
		return nil
	}
	return c.outcome(call)
}

// fail makes one kind of call fail from now on.
func (c *recordedCell) fail(failing string, err error) {
	c.outcome = func(call string) error {
		if call == failing {
			return err
		}
		return nil
	}
}

// wantAttempt lets the link make one attempt, and checks all calls since the last check.
func (c *recordedCell) wantAttempt(want string) {
	c.t.Helper()
	err := c.link.flushAndRefresh(c.t.Context())
	if got := strings.Join(c.calls, "; "); got != want {
		c.t.Errorf("the cell got %q, want %q (error: %v)", got, want, err)
	}
	c.calls = nil
}

func TestRebuiltCellGetsItsBudgetsBeforeItsTenants(t *testing.T) {
	withRecordedCell(t, func(_ *testing.T, c *recordedCell) {
		c.link.reset()
		c.wantAttempt(fullResend)

		c.link.refresh()
		c.wantAttempt("ash elm oak")
	})
}

// No tenant may pass a failed call, because its jobs would run without their budgets.
func TestResendResumesAtTheFailedCall(t *testing.T) {
	for failing := range strings.SplitSeq(fullResend, "; ") {
		withRecordedCell(t, func(t *testing.T, c *recordedCell) {
			before, after, _ := strings.Cut(fullResend, failing)
			c.fail(failing, errors.New("no leader"))
			c.link.reset()
			c.wantAttempt(before + failing)
			if delay := c.link.delay(); delay != configureRetryDelay {
				t.Errorf("the retry is due in %v", delay)
			}

			c.outcome = nil
			c.wantAttempt(failing + after)
		})
	}
}

func TestFailedChangeOfAnOrganizationIsResent(t *testing.T) {
	withRecordedCell(t, func(_ *testing.T, c *recordedCell) {
		c.fail("organization group", errors.New("no leader"))
		c.link.add(policyRef{organization: "group"})
		c.wantAttempt("organization group")

		c.outcome = nil
		c.wantAttempt("organization group")
		c.wantAttempt("")
	})
}

func TestRejectedPolicyIsNotResentAtOnce(t *testing.T) {
	withRecordedCell(t, func(t *testing.T, c *recordedCell) {
		c.fail("ash", rejection.New(connect.CodeInvalidArgument, &pb.Rejection{
			Reason: rejection.ReasonBadField, Field: "limit", Message: "limit is too low: raise it",
		}))
		c.link.add(policyRef{tenant: "ash"})
		c.wantAttempt("ash; organization group; ash") // with and without the organization's limits

		if delay := c.link.delay(); delay != rejectedRetryDelay {
			t.Errorf("the retry is due in %v", delay)
		}
	})
}

func TestResetDuringTheLastCallRepeatsTheResend(t *testing.T) {
	withRecordedCell(t, func(t *testing.T, c *recordedCell) {
		confirmed := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return c.link.awaitAll(ctx)
		}

		c.outcome = func(string) error {
			if confirmed() {
				t.Error("the policies count as confirmed during their call")
			}
			c.link.reset()
			return nil
		}
		c.link.refresh()
		c.wantAttempt("ash elm oak")
		if confirmed() || !c.link.isPending([]policyRef{{tenant: "ash"}}) {
			t.Error("the policies count as confirmed, although the cell may have lost them")
		}

		c.outcome = nil
		c.wantAttempt(fullResend)
		if !confirmed() || c.link.isPending([]policyRef{{tenant: "ash"}}) {
			t.Error("the policies still count as unconfirmed")
		}
	})
}

func TestBusyTenantsPassAResendOnlyForAChange(t *testing.T) {
	for want, start := range map[string]func(*cellLink){
		"[oak elm ash]": (*cellLink).reset,
		"[elm oak ash]": (*cellLink).refresh,
	} {
		withRecordedCell(t, func(t *testing.T, c *recordedCell) {
			c.link.queued = []cell.TenantID{"oak"}
			c.link.busy = []cell.TenantID{"deleted", "elm"}
			start(c.link)
			c.link.queueRefresh()

			if got := fmt.Sprint(c.link.queued); got != want {
				t.Errorf("the order is %s, want %s", got, want)
			}
		})
	}
}

func TestLinkYieldsOnlyInTheMiddleOfAResend(t *testing.T) {
	for name, event := range map[string]func(*recordedCell){
		"a change":            func(c *recordedCell) { c.link.add(policyRef{tenant: "ash"}) },
		"an election":         func(c *recordedCell) { c.link.reset() },
		"the resend's end":    func(c *recordedCell) { c.wantAttempt(fullResend) },
		"the placer's result": func(c *recordedCell) { c.lead.placer.building.Store(false) },
	} {
		withRecordedCell(t, func(t *testing.T, c *recordedCell) {
			c.lead.placer.building.Store(true)
			c.link.reset()
			c.link.queueRefresh()

			before := c.link.delay()
			event(c)
			if after := c.link.delay(); before != refreshYield || after != 0 {
				t.Errorf("the link pauses for %v before %s, and for %v after it", before, name, after)
			}
		})
	}
}

func TestOnlyANewLeaderOfACellCausesAResend(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		east := c.openCell("east", 100, nil)
		before := east.now()

		east.set(func() { east.voters = nil }) // its agent reports no leader
		c.advance(5 * time.Second)
		east.set(func() { east.voters = before.voters })
		c.advance(5 * time.Second)
		if calls := east.now().calls - before.calls; calls != 0 {
			t.Errorf("the same leader got %d further calls", calls)
		}

		c.terms["east-a"]++
		c.advance(5 * time.Second)
		if east.now().calls == before.calls {
			t.Error("the new leader got no call")
		}
	})
}

func TestCellWithoutALogIsSentNothing(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		commit := func(change command.Command) {
			if _, err := c.propose(c.ctx, change); err != nil {
				t.Fatal(err)
			}
			c.advance(5 * time.Second)
		}
		wantNoCall := func(phase string, link *cellLink) {
			before := c.dialer.cell(link.cell).now().calls
			err := link.configureAll(t.Context())
			if calls := c.dialer.cell(link.cell).now().calls - before; calls != 0 || err != nil {
				t.Errorf("the %s cell got %d calls: %v", phase, calls, err)
			}
		}

		lead := c.leadership.Load()
		_, err := c.CellService().CreateCell(c.ctx,
			&pb.CreateCellRequest{Name: "west", Replicas: 1, Capacity: &pb.Load{Compute: 100}})
		if err != nil {
			t.Fatal(err)
		}
		wantNoCall("forming", lead.link("west"))

		c.openCell("east", 100, nil)
		east := lead.link("east")
		commit(command.AbandonCell{Cell: "east", Time: c.instant()})
		wantNoCall("abandoned", east)

		commit(command.DeleteCell{Cell: "east", Time: c.instant()})
		wantNoCall("deleted", east)
		if lead.syncLinks()["east"] != nil {
			t.Error("the deleted cell still has a link")
		}
	})
}
