package costing

import (
	"maps"
	"slices"
)

// Rule says how the shared part is divided.
type Rule int

// The rules.
const (
	RuleUsage       Rule = iota // by the slot time used
	RuleReservation             // by the reservations held
	RuleEqual                   // equally among tenants that ran or reserved anything
	rules
)

// Line is the cost attributed to one payer.
type Line struct {
	Payer
	Direct, Retried, Reserved Money
	Shared                    [rules]Money // by Rule
	Used                      SlotTime
	Jobs, OnTime              int64
}

// Total returns the sum of the four parts under a rule.
func (l *Line) Total(r Rule) Money { return l.Direct + l.Retried + l.Reserved + l.Shared[r] }

// Report is a period at a price.
type Report struct {
	Total Money
	Lines []Line // ordered by payer
	// Applied is the rule actually used for each requested one. The fallback is RuleUsage if nobody
	// reserved anything, and RuleEqual if nobody used anything.
	Applied [rules]Rule
}

// Report prices the period under every rule. The price is that of a slot hour.
func (p *Period) Report(price Money) Report {
	// Pricing the running sum keeps rounding errors from adding up.
	var r Report
	var running SlotTime
	charge := func(t SlotTime) Money {
		running += t
		before := r.Total
		r.Total = running.At(price)
		return r.Total - before
	}
	var weights [rules][]int64
	for i, payer := range slices.SortedFunc(maps.Keys(p.accounts), Payer.Compare) {
		a := p.accounts[payer]
		r.Lines = append(r.Lines, Line{
			Payer: payer, Used: a.direct + a.retried, Jobs: a.jobs, OnTime: a.onTime,
			Direct: charge(a.direct), Retried: charge(a.retried), Reserved: charge(a.reserved),
		})
		heads := int64(1)
		if i > 0 && payer.continues(r.Lines[i-1].Payer) {
			heads = 0
		}

		weights[RuleUsage] = append(weights[RuleUsage], int64(a.direct+a.retried))
		weights[RuleReservation] = append(weights[RuleReservation], int64(a.reservation))
		weights[RuleEqual] = append(weights[RuleEqual], heads)
	}

	shared := charge(p.shared)
	if len(r.Lines) == 0 && shared > 0 {
		r.Lines, weights[RuleEqual] = []Line{{}}, []int64{1}
	}

	for rule := range rules {
		r.Applied[rule] = applicable(rule, &weights)
		parts := split(int64(shared), weights[r.Applied[rule]])
		if r.Applied[rule] == RuleEqual {
			divideHeads(parts, &weights)
		}
		for i, part := range parts {
			r.Lines[i].Shared[rule] = Money(part)
		}
	}
	return r
}

// continues reports whether p is the same tenant as the payer that is ordered before it, with
// another organization or plan.
func (p Payer) continues(previous Payer) bool {
	return p.Tenant == previous.Tenant && (p.Generation == previous.Generation || previous.Plan == "")
}

// divideHeads divides each tenant's equal part among its lines, by their usage and reservations.
// The first line has all of it before.
func divideHeads(parts []int64, weights *[rules][]int64) {
	for first := 0; first < len(parts); {
		end := first + 1
		for end < len(parts) && weights[RuleEqual][end] == 0 {
			end++
		}

		if end-first > 1 {
			var own []int64
			for i := first; i < end; i++ {
				own = append(own, max(1, weights[RuleUsage][i]+weights[RuleReservation][i]))
			}
			copy(parts[first:], split(parts[first], own))
		}
		first = end
	}
}

func applicable(wanted Rule, weights *[rules][]int64) Rule {
	for _, r := range []Rule{wanted, RuleUsage, RuleEqual} {
		if slices.ContainsFunc(weights[r], func(w int64) bool { return w > 0 }) {
			return r
		}
	}
	return wanted
}
