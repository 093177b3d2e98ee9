package plan_test

import (
	"encoding/json"
	"errors"
	"math/big"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/plan"
)

func TestParseMicro(t *testing.T) {
	for s, want := range map[string]plan.Micro{
		"0": 0, "1": 1_000_000, "0.6": 600_000, ".5": 500_000, "12_000": 12_000_000_000,
		"1.000001": 1_000_001, "1000000": 1_000_000_000_000,
		"0.1000000000": 100_000, "007": 7_000_000, "1e3": 1_000_000_000, "+1": 1_000_000,
	} {
		if got, err := plan.ParseMicro(s); err != nil || got != want {
			t.Errorf("%q: got %d, %v, want %d", s, got, err, want)
		}
	}
	for _, s := range []string{
		"", "-", ".", "-1", "NaN", "1000000.000001", "0.0000001", "1.2.3", strings.Repeat("9", 100),
	} {
		if got, err := plan.ParseMicro(s); err == nil {
			t.Errorf("%q: got %d", s, got)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		m := plan.Micro(rapid.Int64Range(0, int64(cell.RateMax)).Draw(t, "amount"))
		if got, err := plan.ParseMicro(m.String()); err != nil || got != m {
			t.Fatalf("%d is written as %s and read as %d, %v", m, m, got, err)
		}
	})
}

// Demand is offered x cost, and the served rate is final / cost, both to the nearest millionth.
func TestDemandIsExact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		amount := rapid.OneOf(rapid.Int64Range(1, 10), rapid.Int64Range(1, 1_000_000_000))
		offered, cost := amount.Draw(t, "offered"), amount.Draw(t, "cost")
		text := "capacity: 1000000\ntenants: [{name: a, offered: " + cell.FormatUnits(offered) +
			", cost: " + cell.FormatUnits(cost) + "}]"
		in, err := plan.Parse("in", []byte(text), false)
		if err != nil {
			t.Fatal(err)
		}
		if got := int64(in.Tenants[0].Demand); got != nearest(offered, cost, cell.Unit) {
			t.Fatalf("%d x %d is %d, want %d",
				offered, cost, got, nearest(offered, cost, cell.Unit))
		}
		a, err := in.Allocate()
		if err != nil {
			t.Fatal(err)
		}
		want := min(nearest(int64(a.Tenants[0].Final), cell.Unit, cost), int64(cell.RateMax)+1)
		if int64(*a.Tenants[0].FinalOps) != want {
			t.Fatalf("%d of cost %d are %d operations, want %d",
				a.Tenants[0].Final, cost, *a.Tenants[0].FinalOps, want)
		}
	})
}

// nearest returns a x b / c, rounded to the nearest integer.
func nearest(a, b, c int64) int64 {
	p := new(big.Int).Mul(big.NewInt(a), big.NewInt(b))
	p.Mul(p, big.NewInt(2)).Add(p, big.NewInt(c))
	return p.Div(p, big.NewInt(2*c)).Int64()
}

// An input may not set guarantees if a policy supplies them.
func TestPolicyOwnsGuarantees(t *testing.T) {
	_, err := plan.Parse("in", []byte("tenants: [{name: a, demand: 5, cost: 2}]"), true)
	if err != nil {
		t.Error(err)
	}
	for _, text := range []string{
		"organizations: []", "tenants: [{name: a, weight: 1}]",
		"tenants: [{name: a, reservation: 1}]",
	} {
		_, err := plan.Parse("in", []byte(text), true)
		if _, ok := errors.AsType[*cell.FieldError](err); !ok {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

// The reservations of both classes are summed, even if an organization reserves only one class.
func TestReservationsOfBothClasses(t *testing.T) {
	f, err := policy.Parse("policy", []byte(`
classes: {interactive: {capacity: 10}, batch: {capacity: 20}}
organizations: [{id: acme, reservation: {batch: 5}}, {id: globex}, {id: empty}]
tenants:
  - {id: a, organization: acme, reservation: {interactive: 2, batch: 3}}
  - {id: b, organization: globex, reservation: {interactive: 1}}
`))
	if err != nil {
		t.Fatal(err)
	}
	all := cell.Classes()
	in := plan.WithPolicy(f, all[:], plan.Input{})
	if _, err := in.Allocate(); err != nil {
		t.Fatal(err)
	}
	if in.Capacity != 30*cell.Unit || in.Tenants[0].Reservation != 5*cell.Unit ||
		len(in.Organizations) != 2 ||
		in.Organizations[0].Reservation != 7*cell.Unit || in.Organizations[1].Reservation != 0 {
		t.Errorf("both classes: %+v", in)
	}
	in = plan.WithPolicy(f, all[:1], plan.Input{HasCapacity: true, Capacity: cell.Unit})
	if in.Capacity != cell.Unit || in.Tenants[0].Reservation != 2*cell.Unit ||
		in.Organizations[0].Reservation != 0 {
		t.Errorf("interactive: %+v", in)
	}
}

// A shortage lists the largest shares first, and counts the rest.
func TestShortageIsShared(t *testing.T) {
	var b strings.Builder
	b.WriteString("capacity: 0\ntenants:\n")
	for _, name := range []string{"a", "b", "c", "d", "e", "f", "g"} {
		b.WriteString("  - {name: " + name + ", demand: " + string('0'+name[0]-'a'+1) + "}\n")
	}
	in, err := plan.Parse("in", []byte(b.String()), false)
	if err != nil {
		t.Fatal(err)
	}
	a, err := in.Allocate()
	if err != nil {
		t.Fatal(err)
	}
	if got, want := a.Shortage(), "28 in all: g 7, f 6, e 5, d 4, c 3, 2 more"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// FuzzParse checks that any text gives either descriptive errors or a plan that encodes as JSON.
func FuzzParse(f *testing.F) {
	for _, text := range []string{
		"", "{}", "capacity: 1", "capacity: 5\ntenants: [{name: a, demand: 3, weight: 0}]",
		"tenants: &x [*x]", "a: b: c", "tenants: {}",
		"capacity: 9\ntenants: [{name: a, offered: 1, cost: 0.5, organization: " +
			"o}]\norganizations: [{name: o, limit: 3}]",
		"\xff", "- 1",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		in, err := plan.Parse("in", text, false)
		if err == nil {
			var a plan.Allocation
			if a, err = in.Allocate(); err == nil {
				if err := in.Compare(&a, 0); err != nil {
					t.Fatal(err)
				}
				if _, err := json.Marshal(a); err != nil {
					t.Fatal(err)
				}
				return
			}
		}
		bad, ok := errors.AsType[*cell.FieldError](err)
		if !ok || bad.Problem == "" || bad.Remedy == "" {
			t.Fatalf("%q: %v", text, err)
		}
	})
}
