package costing

import (
	"math/big"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

func lane(tenant cell.TenantID, direct, retried, reservation SlotTime) *Usage {
	return &Usage{
		Payer:  Payer{Tenant: tenant},
		Direct: direct * SlotHour, Retried: retried * SlotHour, Reservation: reservation * SlotHour,
	}
}

func TestHundredSlotHours(t *testing.T) {
	for name, c := range map[string]struct {
		lanes  []*Usage
		byUnit bool
		want   [][rules]Money
	}{
		"the manual's example": {
			lanes: []*Usage{lane("a", 25, 5, 0), lane("b", 10, 0, 30)},
			want:  [][rules]Money{{60, 30, 50}, {40, 70, 50}},
		},
		"a lent reservation is paid once": {
			lanes: []*Usage{lane("a", 90, 0, 0), lane("b", 0, 0, 30)},
			want:  [][rules]Money{{90, 90, 90}, {10, 10, 10}},
		},
		"no reservations": {
			lanes: []*Usage{lane("a", 30, 0, 0), lane("b", 10, 0, 0)},
			want:  [][rules]Money{{75, 75, 60}, {25, 25, 40}},
		},
		"reserved tokens are not slots": {
			lanes: []*Usage{lane("a", 30, 0, 0), lane("b", 10, 0, 5000)}, byUnit: true,
			want: [][rules]Money{{75, 30, 60}, {25, 70, 40}},
		},
		"no tenant": {want: [][rules]Money{{100, 100, 100}}},
	} {
		p := Period{ByUnit: c.byUnit}
		p.Add(&Hour{Capacity: 100 * SlotHour, Lanes: c.lanes})
		var got [][rules]Money
		for _, l := range p.Report(1).Lines {
			got = append(got,
				[...]Money{l.Total(RuleUsage), l.Total(RuleReservation), l.Total(RuleEqual)})
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestEqualPartIsDividedAmongATenantsPlans(t *testing.T) {
	pro, free := lane("a", 15, 0, 0), lane("a", 5, 0, 0)
	pro.Payer.Plan, free.Payer.Plan = "pro", "free"
	var p Period
	p.Add(&Hour{Capacity: 110 * SlotHour, Lanes: []*Usage{pro, free, lane("b", 10, 0, 0)}})

	var got []Money
	for _, l := range p.Report(1).Lines {
		got = append(got, l.Shared[RuleEqual])
	}
	if want := []Money{10, 30, 40}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestPartsAddUp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		amount := func() SlotTime { return SlotTime(rapid.Int64Range(0, 1e13).Draw(t, "amount")) }
		var p Period
		var total SlotTime
		direct, reserved := map[Payer]SlotTime{}, map[Payer]SlotTime{}
		for range rapid.IntRange(0, 4).Draw(t, "hours") {
			h, used := Hour{Capacity: 4 * amount()}, SlotTime(0)
			for _, id := range rapid.SliceOfN(rapid.RuneFrom([]rune("abcd")), 0, 6).Draw(t,
				"tenants") {
				u := lane(cell.TenantID(id), 0, 0, 0)
				u.Direct, u.Retried, u.Reservation = amount(), amount(), amount()
				h.Lanes = append(h.Lanes, u)
				used += u.Direct + u.Retried
				direct[u.Payer] += u.Direct
				reserved[u.Payer] += max(0, u.Reservation-u.Direct-u.Retried)
			}
			total += max(used, h.Capacity)
			p.Add(&h)
		}
		price := rapid.Int64Range(1, int64(PriceMax)).Draw(t, "price")
		priced := func(s SlotTime) Money {
			n := big.NewInt(int64(s))
			return Money(n.Div(n.Mul(n, big.NewInt(price)), big.NewInt(int64(SlotHour))).Int64())
		}
		r := p.Report(Money(price))
		for rule := range rules {
			var sum Money
			for _, l := range r.Lines {
				sum += l.Total(rule)
				rounding := l.Direct - priced(direct[l.Payer])
				if min(rounding, l.Retried, l.Reserved, l.Shared[rule]) < 0 || rounding > 1 ||
					l.Reserved > priced(reserved[l.Payer])+1 {
					t.Fatalf("rule %d: %+v", rule, l)
				}
			}
			if sum != r.Total || sum != priced(total) {
				t.Fatalf("rule %d: lines have %v, the report %v, want %v",
					rule, sum, r.Total, priced(total))
			}
		}
	})
}

func TestParsePrice(t *testing.T) {
	for text, want := range map[string]Money{
		"0.04": 40_000, ".5": 500_000, "100000": PriceMax, "0.000001": 1,
		"": 0, ".": 0, "0": 0, "-1": 0, "0,04": 0, "1e3": 0, "NaN": 0,
		"0.0000001": 0, "100000.1": 0,
	} {
		got, err := ParsePrice("price", "slot_hour="+text)
		if (err != nil) != (want == 0) || err == nil && got != want {
			t.Errorf("%q: %v, %v, want %v", text, got, err, want)
		}
	}
}
