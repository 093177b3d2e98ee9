package tenancy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// QuotaResets holds the time of the last reset of each meter, as words such as jobs/day/export@1.
// It is a string so that == compares policies.
//
// A reset is part of the policy and not a message, so it reaches every cell that holds the tenant,
// including one that is down or that a migration adds later. Each count remembers the reset that it
// has seen, so a reset takes effect once, whatever the clocks say.
type QuotaResets string

func (m Meter) resetPrefix() string { return fmt.Sprintf("%v/%v/%s@", m.Unit, m.Per, m.Operation) }

// Of returns when the meter was last reset, or 0 if it never was.
func (rs QuotaResets) Of(m Meter) cell.Instant {
	for word := range strings.FieldsSeq(string(rs)) {
		if digits, ok := strings.CutPrefix(word, m.resetPrefix()); ok {
			n, _ := strconv.ParseInt(digits, 10, 64) // With always writes a valid number
			return cell.Instant(n)
		}
	}
	return 0
}

// With returns rs after a reset at now of the quotas that match the filter. It drops meters that
// none of the quotas uses, which limits its size.
func (rs QuotaResets) With(now cell.Instant, quotas Quotas, f QuotaFilter) QuotaResets {
	var words []string
	for _, q := range quotas.List() {
		at := rs.Of(q.Meter)
		if f.Matches(q.Meter) {
			at = max(now, at+1)
		}
		if at != 0 {
			words = append(words, q.resetPrefix()+strconv.FormatInt(int64(at), 10))
		}
	}

	for id, at := range rs.budgets() {
		words = append(words, budgetResetWord(id, at))
	}

	slices.Sort(words)
	return QuotaResets(strings.Join(slices.Compact(words), " "))
}

// QuotaFilter selects quotas by their meter. The zero value matches all of them.
type QuotaFilter struct {
	Unit      QuotaUnit
	Per       Period
	Operation *cell.Operation // the empty operation selects the quotas that count all operations
}

// ParseQuotaFilter returns the filter with the given parts, or a *[cell.FieldError].
func ParseQuotaFilter(unit, per string, operation *string) (QuotaFilter, error) {
	f := QuotaFilter{Operation: (*cell.Operation)(operation)}
	if unit != "" {
		n, err := parseWord("unit", unit, quotaUnits())
		if err != nil {
			return f, err
		}
		f.Unit = QuotaUnit(n) //nolint:gosec // a position in a short list
	}

	if per != "" {
		n, err := parseWord("per", per, periods())
		if err != nil {
			return f, err
		}
		f.Per = Period(n) //nolint:gosec // a position in a short list
	}
	return f, f.Check()
}

// Check returns a *[cell.FieldError] if the filter is invalid.
func (f QuotaFilter) Check() error {
	if (f.Unit != 0 && !f.Unit.valid()) || f.Per > PeriodMonth {
		return cell.Invalidf("unit", "run the same release everywhere", "or the period is unknown")
	}
	if f.Operation != nil && *f.Operation != "" {
		return cell.CheckID("operation", string(*f.Operation))
	}
	return nil
}

// Matches reports whether the filter selects the meter.
func (f QuotaFilter) Matches(m Meter) bool {
	return (f.Unit == 0 || f.Unit == m.Unit) && (f.Per == 0 || f.Per == m.Per) &&
		(f.Operation == nil || *f.Operation == m.Operation)
}
