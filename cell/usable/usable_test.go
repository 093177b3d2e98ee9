package usable

import (
	"math"
	"slices"
	"testing"
)

func TestFit(t *testing.T) {
	rate := Limit{ID: ID{Name: "rate"}, PerSecond: 10}
	eight, two := Limit{ID: ID{Name: "eight"}, AtOnce: 8}, Limit{ID: ID{Name: "two"}, AtOnce: 2}
	backlog := func(run float64, limits ...Limit) Demand {
		return Demand{Slots: 1e4, Run: run, Limits: limits}
	}

	for name, c := range map[string]struct {
		demands []Demand
		want    []float64
	}{
		"no limit":             {[]Demand{backlog(2)}, []float64{1e4}},
		"a rate":               {[]Demand{backlog(2, rate)}, []float64{20}},
		"a rate and long jobs": {[]Demand{backlog(300, rate)}, []float64{3000}},
		"the tightest limit":   {[]Demand{backlog(2, rate, eight)}, []float64{8}},
		"a share of nothing":   {[]Demand{backlog(2, Limit{ID: rate.ID})}, []float64{0}},
		"a rate is divided in starts": {
			[]Demand{backlog(1, rate), backlog(10, rate)}, []float64{5, 50},
		},
		"a limit without an ID is not divided": {
			[]Demand{backlog(1, Limit{AtOnce: 3}), backlog(1, Limit{AtOnce: 3})}, []float64{3, 3},
		},
		"running jobs keep their part": {
			[]Demand{{Slots: 6, Running: 6, Limits: []Limit{eight}}, backlog(1, eight)}, []float64{6, 2},
		},
		"even beyond a lowered limit": {
			[]Demand{{Slots: 9, Running: 6, Limits: []Limit{two}}, backlog(1, two)}, []float64{6, 0},
		},
		"others get what a narrow limit leaves": {
			[]Demand{backlog(1, eight, two), backlog(1, eight, two), backlog(1, eight)},
			[]float64{0.8, 0.8, 6.4},
		},
	} {
		Fit(c.demands)
		near := func(d Demand, want float64) bool { return math.Abs(d.Slots-want) < 1e-6 }
		if !slices.EqualFunc(c.demands, c.want, near) {
			t.Errorf("%s: got %+v, want %v", name, c.demands, c.want)
		}
	}
}
