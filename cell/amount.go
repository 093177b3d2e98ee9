package cell

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Unit is the number of micro-units in one unit of cost, rate or resource.
const Unit = 1_000_000

// ParseRate converts f, in cost units per second, to a Rate. It returns a *[FieldError] if f is
// NaN, negative, above [RateMax], or between 0 and a millionth.
func ParseRate(field string, f float64) (Rate, error) {
	n, err := parseAmount(field, f, int64(RateMax))
	return Rate(n), err
}

// ParseCost converts f, in cost units, to a Cost. It returns the errors of [ParseRate], with most
// as the maximum.
func ParseCost(field string, f float64, most Cost) (Cost, error) {
	n, err := parseAmount(field, f, int64(most))
	return Cost(n), err
}

// ParseResources converts amounts by resource name, each in its own unit, to a vector. It returns a
// *[FieldError] for an unknown name, or for an amount that is NaN, negative, above [ResourceMax],
// or between 0 and a millionth.
func ParseResources(field string, amounts map[string]float64) (Resources, error) {
	var r Resources
	known := 0
	for _, resource := range AllResources() {
		f, ok := amounts[resource.String()]
		if !ok {
			continue
		}

		known++
		n, err := parseAmount(field+"."+resource.String(), f, ResourceMax)
		if err != nil {
			return Resources{}, err
		}
		r[resource] = n
	}

	if known == len(amounts) {
		return r, nil
	}

	least := ""
	for name := range amounts { // order-free: finds the smallest unknown name
		if _, err := ParseResource(field, name); err != nil && (least == "" || name < least) {
			least = name
		}
	}

	_, err := ParseResource(field, least)
	return Resources{}, err
}

// Map returns the nonzero amounts by resource name, each in its own unit, or nil if there are none.
func (r Resources) Map() map[string]float64 {
	var m map[string]float64
	for i, n := range r {
		if n == 0 {
			continue
		}
		if m == nil {
			m = make(map[string]float64)
		}
		m[Resource(i).String()] = float64(n) / Unit
	}
	return m
}

// String returns the amounts above zero in their own units, as in "tokens=200,calls=1", or "none".
func (r Resources) String() string {
	var pairs []string
	for i, n := range r {
		if n != 0 {
			pairs = append(pairs, Resource(i).String()+"="+FormatUnits(n))
		}
	}
	if len(pairs) == 0 {
		return "none"
	}
	return strings.Join(pairs, ",")
}

// parseAmount rounds f units to micro-units.
func parseAmount(field string, f float64, most int64) (int64, error) {
	remedy := "give 0 to " + FormatUnits(most) + ", in steps of 0.000001"
	switch {
	case math.IsNaN(f) || f < 0 || f > float64(most)/Unit:
		return 0, Invalidf(field, remedy, "is %v, outside 0 to %s", f, FormatUnits(most))
	case f > 0 && f*Unit < 0.5:
		return 0, Invalidf(field, remedy, "is %v, above 0 but below 0.000001", f)
	default:
		return min(int64(math.Round(f*Unit)), most), nil
	}
}

// Float returns r in units of cost per second.
func (r Rate) Float() float64 { return float64(r) / Unit }

// String returns r in units of cost per second, exactly.
func (r Rate) String() string { return FormatUnits(int64(r)) }

// ParseUnits returns the exact number of micro-units in a number of units, which may have any form
// that [PlainNumber] accepts.
func ParseUnits(s string) (int64, error) {
	plain, ok := PlainNumber(s)
	if !ok {
		return 0, errors.New("not a number")
	}

	digits, negative := strings.CutPrefix(plain, "-")
	whole, part, _ := strings.Cut(digits, ".")
	const places = 6 // decimal places of a micro-unit
	if len(part) > places {
		return 0, errors.New("too precise")
	}

	part += strings.Repeat("0", places-len(part))
	n, err := strconv.ParseInt(whole+part, 10, 64)
	if err != nil {
		return 0, errors.New("too large")
	}
	if negative {
		n = -n
	}
	return n, nil
}

// FormatUnits formats n micro-units exactly, in the shortest form: 600000 becomes 0.6.
func FormatUnits(n int64) string {
	whole, part := n/Unit, n%Unit
	if part == 0 {
		return strconv.FormatInt(whole, 10)
	}
	sign := ""
	if n < 0 {
		sign, whole, part = "-", -whole, -part
	}
	return sign + strconv.FormatInt(whole, 10) + "." + strings.TrimRight(fmt.Sprintf("%06d", part), "0")
}

// UnitName returns the name of the cell's cost unit. That is slot_seconds, whose micro-unit is one
// slot-microsecond, or the name of a resource.
func (c Costing) UnitName() string {
	if c.ByUnit {
		return c.Unit.String()
	}
	return UnitSlotSeconds
}

// UnitSlotSeconds is the name of the usual unit of cost. A rate in it is a number of slots.
const UnitSlotSeconds = "slot_seconds"

// Rate is cost per second, in micro-units of the cell's cost unit. One busy slot is charged
// 1,000,000 per second.
type Rate int64

// RateMax is the maximum rate: a million slots.
const RateMax Rate = 1e12
