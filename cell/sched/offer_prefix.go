package sched

import (
	"maps"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// An offer set with a prefix contains every known operation that the prefix covers. The rest of the
// scheduler therefore sees only names. Such an operation stays known while it has no jobs, as a
// named one does, because its run times decide how its next jobs are scheduled.

// operationsKept is the number of known operations from which the idle ones that only prefixes
// offer are forgotten. Tenants choose these names, so they must not accumulate.
const operationsKept = 4 * OperationsMax

// matches reports whether the set has a prefix of an operation, and does not exclude it.
func (o *offer) matches(name cell.Operation) bool {
	return cell.Offers(o.prefixes, name) && !cell.Excludes(o.exclusions, name)
}

// matching returns the offer sets that have a prefix of an operation.
func (o *offers) matching(name cell.Operation) (matches uint64) {
	for sets := o.prefixed; sets != 0; sets &= sets - 1 {
		if o.sets[first(sets)].matches(name) {
			matches |= 1 << first(sets)
		}
	}
	return matches
}

// addMatch puts an operation into an offer set that has its prefix but not its name.
func (o *offers) addMatch(set int, op *operation) {
	op.sets |= 1 << set
	op.byPrefix |= 1 << set
	o.sets[set].operations = append(o.sets[set].operations, op)
}

// matchKnown adds the known operations to a new offer set with prefixes.
func (o *offers) matchKnown(set int) {
	o.prefixed |= 1 << set
	for _, name := range slices.Sorted(maps.Keys(o.operations)) {
		if op := o.operations[name]; op.sets>>set&1 == 0 && o.sets[set].matches(name) {
			o.addMatch(set, op)
		}
	}
}

// matchNew adds an operation that is about to become known to the offer sets with its prefix.
func (s *Scheduler) matchNew(op *operation) {
	matches := s.offers.matching(op.name)
	if matches != 0 && len(s.offers.operations) >= max(operationsKept, s.offers.sweepAt) {
		s.forgetIdleMatches()
	}

	for ; matches != 0; matches &= matches - 1 {
		s.offers.addMatch(int(first(matches)), op)
	}
}

// matchLeased makes the operation of a lease known if a prefix offers it. After an election, none
// of its jobs may be waiting.
func (s *Scheduler) matchLeased(name cell.Operation) {
	if s.offers.matching(name) != 0 {
		s.operation(name)
	}
}

// forgetIdleMatches drops the operations that have neither waiting jobs nor an offer by name.
func (s *Scheduler) forgetIdleMatches() {
	o := &s.offers
	for _, op := range o.operations { // order-free: each is decided by itself
		if op.sets == op.byPrefix && len(op.queues) == 0 {
			op.sets, op.byPrefix = 0, 0
			s.forgetOperation(op)
		}
	}

	for sets := o.prefixed; sets != 0; sets &= sets - 1 {
		set := o.sets[first(sets)]
		set.operations = slices.DeleteFunc(set.operations, func(op *operation) bool { return !op.known })
	}
	o.sweepAt = 2 * len(o.operations) // so that many operations with jobs cause few sweeps
}
