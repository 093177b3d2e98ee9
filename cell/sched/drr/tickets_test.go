package drr_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/fairlead/fairlead/cell/sched/drr"
)

// tokens measures costs in language model tokens, with a quantum of 1,000.
const (
	token          = 1_000_000 // micro-units
	quantumTickets = 1_000 * token
)

// tokenCosts returns a source of costs spread evenly over the orders of magnitude between two.
func tokenCosts(seed uint64, least, most float64) func() int64 {
	rng := rand.New(rand.NewPCG(seed, 0))
	return func() int64 { return int64(math.Round(least * math.Pow(most/least, rng.Float64()))) }
}

// TestTokensNotTickets has costs that vary fifty-fold within a tenant and between tenants: shares
// in tokens match the weights, and shares in tickets do not.
func TestTokensNotTickets(t *testing.T) {
	tenants := []struct {
		weight drr.Weight
		cost   func() int64
	}{
		{1_000, tokenCosts(1, 100, 5_000)},
		{2_000, tokenCosts(2, 100, 5_000)},
		{4_000, func() int64 { return 100 }},
		{1_000, func() int64 { return 5_000 }},
	}
	r := ring(t, quantumTickets, 1)
	var flows []*drr.Flow[int]
	for i, x := range tenants {
		f := must(r.NewFlow(i, x.weight))(t)
		r.Activate(f, 0)
		flows = append(flows, f)
	}
	jobs := make([]float64, len(tenants))
	var total int64
	for total < 10_000_000*token {
		f, _ := r.Next(0)
		c := tenants[f.Value].cost() * token
		r.Charge(f, 0, c)
		total += c
		jobs[f.Value]++
	}
	for i, f := range flows {
		got, want := float64(f.Charged())/float64(total), float64(f.Weight())/8_000
		if math.Abs(got-want) > 0.005*want {
			t.Errorf("tenant %d of weight %s has %.4f of the tokens, want %.4f",
				i, f.Weight(), got, want)
		}
	}
	if ratio := jobs[2] / jobs[3]; math.Abs(ratio-200) > 2 {
		t.Errorf("four times the tokens at a fiftieth of the "+
			"cost are %.1f times the tickets, want 200",
			ratio)
	}
}

// TestThreeTimesTheEstimate is a tenant whose tickets cost three times their estimate: it has three
// times its share until they are settled, and exactly its share from then on.
func TestThreeTimesTheEstimate(t *testing.T) {
	for settle, want := range map[bool]float64{false: 3, true: 1} {
		r := ring(t, quantumTickets, 1)
		a, b := must(r.NewFlow(0, drr.WeightUnit))(t), must(r.NewFlow(1, drr.WeightUnit))(t)
		r.Activate(a, 0)
		r.Activate(b, 0)
		used := runServers(r, []int{4}, 20_000, func(f *drr.Flow[int]) (int64, int64) {
			if f == a {
				return 500 * token, 1_500 * token
			}
			return 700 * token, 700 * token
		}, settle)
		if got := float64(used[0]) / float64(used[1]); math.Abs(got-want) > 0.005*want {
			t.Errorf("settled %t: %.4f times the other's tokens, want %.0f", settle, got, want)
		}
	}
}
