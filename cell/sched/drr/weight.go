package drr

import (
	"fmt"
	"strconv"
)

// Weight is a flow's weight in thousandths, so 1000 is a weight of one. Flows of weight zero run
// round-robin, and only while no flow of positive weight is active in the set.
type Weight int64

const (
	// WeightUnit is a weight of one.
	WeightUnit Weight = 1_000
	// WeightMax is the largest weight, ten million. It does not make others' weights vanish: every
	// quantum is exact, and at least one micro-unit.
	WeightMax Weight = 10_000_000 * WeightUnit
)

// Validate returns a *WeightError unless the weight is from 0 to WeightMax.
func (w Weight) Validate() error {
	if w < 0 || w > WeightMax {
		return &WeightError{Value: float64(w) / float64(WeightUnit)}
	}
	return nil
}

// String is the weight as a decimal number.
func (w Weight) String() string {
	return strconv.FormatFloat(float64(w)/float64(WeightUnit), 'f', -1, 64)
}

// WeightError is returned for an invalid weight.
type WeightError struct {
	Value float64 // as given, in units
}

// Error names the valid range and the remedy.
func (e *WeightError) Error() string {
	return fmt.Sprintf("drr: weight %s, must be 0 (run only when no other flow waits) or from "+
		"0.001 to %d",
		strconv.FormatFloat(e.Value, 'f', -1, 64), WeightMax/WeightUnit)
}
