package quote_test

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/internal/quote"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
)

// quoteFor requests a quote for a new tenant. Each cell c0, c1... has 50 slots, 20 of them for
// batch, and one tenant t0, t1... with a reservation.
func quoteFor(t rapid.TB, wanted cell.Rate, reserved ...cell.Rate) quote.Question {
	const now = 1e18
	s := state.New()
	apply := func(c command.Command) {
		if r := s.Apply(s.View().Index()+1, c); r.Refused != nil {
			t.Fatal(r.Refused)
		}
	}
	q := quote.Question{
		Now: now, Placement: placement.DefaultConfig(), Setups: map[cell.ID]quote.Setup{},
		Tenant: state.Tenant{Policy: tenancy.TenantPolicy{
			Tenant: "new", Weight: cell.WeightDefault, Epoch: 1, Reservation: batch(wanted),
		}},
	}
	for i, r := range reserved {
		id, tenant := cell.ID(fmt.Sprint("c", i)), cell.TenantID(fmt.Sprint("t", i))
		voters := []command.Replica{{Name: command.AgentName(id)}}
		apply(command.CreateCell{Cell: id, Kind: placement.KindPooled, Replicas: 1, Time: now})
		apply(command.SetCellVoters{Cell: id, Voters: voters, Generation: 1, Time: now})
		apply(command.CreateTenant{
			Tenant: tenant, Time: now,
			Values: tenancy.TenantPolicy{Weight: cell.WeightDefault, Reservation: batch(r)},
		})
		apply(command.Assign{Tenant: tenant, Cell: id, Time: now})
		q.Setups[id] = quote.Setup{Slots: 50, Own: [2]int64{30, 20}, Parts: [2]int64{3, 2}}
	}
	q.View = s.View()
	return q
}

func batch(slots cell.Rate) [2]cell.Rate { return [2]cell.Rate{0, slots * cell.Unit} }

func TestTwoCellsByArithmetic(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(name string) cell.Rate {
			return cell.Rate(rapid.IntRange(1, 20).Draw(t, name))
		}
		wanted, a, b := draw("wanted"), draw("a"), draw("b")
		q, err := quote.Make(quoteFor(t, wanted, a, b))
		beside, fits := map[cell.ID]cell.Rate{"c0": a, "c1": b}[q.Cell]
		switch {
		case err != nil || fits != (min(a, b)+wanted <= 20) || beside+wanted > 20:
			t.Fatalf("where: %+v, %v", q, err)
		case !fits:
		case (len(q.Losses) == 0) != (a+b+wanted <= 20):
			t.Fatalf("losses: %+v", q)
		case len(q.Touched) != 1 || q.Touched[0].After != (20+beside-wanted)*cell.Unit/2:
			t.Fatalf("touched: %+v", q)
		}
	})
}

func TestReasons(t *testing.T) {
	as := func(id cell.TenantID, slots cell.Rate) func(*quote.Question) {
		return func(q *quote.Question) {
			q.Tenant.Policy.Tenant, q.Tenant.Policy.Reservation = id, batch(slots)
		}
	}
	setUp := func(s quote.Setup) func(*quote.Question) {
		return func(q *quote.Question) { q.Setups["c0"] = s }
	}
	for want, change := range map[string]func(*quote.Question){
		"{c0 50 [{c0 true batch would have 20 of its 20": as("t0", 20),
		"needs 53 slots instead of 50":                   as("new", 11),
		"c0 false has no workers":                        setUp(quote.Setup{}),
		"c0 false runs jobs in arrival order":            setUp(quote.Setup{FIFO: true}),

		"12 of its 11 tokens per second": setUp(quote.Setup{Unit: "tokens", Capacity: batch(11)}),
		"c1 false does not respond":      func(q *quote.Question) { delete(q.Setups, "c1") },
		"new is pinned to c0":            func(q *quote.Question) { q.Tenant.Rules.Cell = "c0" },
		`"x" does not exist`: func(q *quote.Question) {
			q.Tenant.Policy.Organization = "x"
		},
	} {
		q := quoteFor(t, 2, 10, 0)
		change(&q)
		if got := fmt.Sprint(quote.Make(q)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
