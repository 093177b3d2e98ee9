package sched

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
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

// offering returns the offer sets with an operation, whether or not it is known.
func (o *offers) offering(name cell.Operation) uint64 {
	if op := o.operations[name]; op != nil {
		return op.sets
	}
	return o.matching(name)
}

// usedBy returns the offer sets with an operation that a tenant runs or has run. Estimates show the
// latter, because they are stored, and so outlast an election or a migration. t may be nil.
//
// It returns all sets if none of those has workers. The tenant has then run nothing, or a deploy
// may have renamed its operations, so its next job may be anywhere.
func (o *offers) usedBy(t *tenant) (sets uint64) {
	if t == nil {
		return math.MaxUint64
	}

	for i := range t.estimates {
		if e := &t.estimates[i]; e.cost().Samples > 0 {
			sets |= o.offering(budget.OperationOf(e.operation))
		}
	}
	if t.holder != nil {
		for name := range t.holder.operations { // order-free: a union
			sets |= o.offering(name)
		}
	}

	if sets&o.live == 0 {
		return math.MaxUint64
	}
	return sets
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
func (co *core) matchNew(op *operation) {
	matches := co.offers.matching(op.name)
	if matches != 0 && len(co.offers.operations) >= max(operationsKept, co.offers.sweepAt) {
		co.forgetIdleMatches()
	}

	for ; matches != 0; matches &= matches - 1 {
		co.offers.addMatch(int(first(matches)), op)
	}
}

// matchLeased makes the operation of a lease known if a prefix offers it. After an election, none
// of its jobs may be waiting.
func (co *core) matchLeased(name cell.Operation) {
	if co.offers.matching(name) != 0 {
		co.operation(name)
	}
}

// forgetIdleMatches drops the operations that have neither waiting jobs nor an offer by name.
func (co *core) forgetIdleMatches() {
	o := &co.offers
	for _, op := range o.operations { // order-free: each is decided by itself
		if op.sets == op.byPrefix && len(op.queues) == 0 {
			op.sets, op.byPrefix = 0, 0
			co.forgetOperation(op)
		}
	}

	for sets := o.prefixed; sets != 0; sets &= sets - 1 {
		set := o.sets[first(sets)]
		set.operations = slices.DeleteFunc(set.operations, func(op *operation) bool { return !op.known })
	}
	o.sweepAt = 2 * len(o.operations) // so that many operations with jobs cause few sweeps
}

func (co *core) operation(name cell.Operation) *operation {
	op := co.offers.operations[name]
	if op == nil {
		// Clone the name so that it does not keep a whole message in memory.
		op = &operation{name: cell.Operation(strings.Clone(string(name))), known: true}
		op.stall.exempt = co.cfg.exempts(name)
		co.matchNew(op)
		co.offers.operations[op.name] = op
	}
	return op
}

// forgetOperation drops an operation that is neither queued nor offered, so that names do not
// accumulate.
func (co *core) forgetOperation(op *operation) {
	if op.sets == 0 && len(op.queues) == 0 {
		delete(co.offers.operations, op.name)
		op.known, op.runs, op.tried = false, runs{}, false
	}
}
