package cell

import "math"

// Cost is an amount of work in micro-units of the cell's cost unit, by default slot-microseconds. A
// cost given by a caller is never negative.
type Cost int64

// CostMax limits the declared cost of one job to about 11 slot-days. The sum of nine million such
// jobs still fits in an int64.
const CostMax Cost = 1e12

// CheckCost returns a *[FieldError] unless c is 0 (unknown) to [CostMax].
func CheckCost(field string, c int64) error {
	if c < 0 || c > int64(CostMax) {
		return Invalidf(field,
			"give the expected slot time in microseconds, or 0 to let the cell estimate it",
			"is %d, outside 0 to %d", c, int64(CostMax))
	}
	return nil
}

// Weight is a tenant's share of contended capacity in thousandths; the default is 1000. A tenant of
// weight 0 runs only when no other tenant is waiting.
type Weight int64

// The range and default of a weight. WeightMin is the smallest positive weight.
const (
	WeightMin     Weight = 1
	WeightDefault Weight = 1000
	WeightMax     Weight = 1e9
)

// ParseWeight converts a decimal weight, where 1 is the default. It returns a *[FieldError] if f is
// NaN, negative, above a million, or between 0 and a thousandth.
func ParseWeight(field string, f float64) (Weight, error) {
	const remedy = "give 0, or 0.001 to 1000000 in steps of 0.001"
	if math.IsNaN(f) || math.IsInf(f, 0) || f < 0 || f > float64(WeightMax)/1000 {
		return 0, Invalidf(field, remedy, "is %v, outside 0 to 1000000", f)
	}
	w := Weight(math.Round(f * 1000))
	if f > 0 && w < WeightMin {
		return 0, Invalidf(field, remedy, "is %v, above 0 but below 0.001", f)
	}
	return w, nil
}

// Float returns w as a decimal weight.
func (w Weight) Float() float64 { return float64(w) / 1000 }
