package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// This file measures run times. They decide which jobs are prefetched, and which of the quiet
// tenants' jobs may use the slot for short jobs. They never let a large tenant into the floor.

// startWithin returns the target wait of short jobs, or 0 if no slots are held.
func (co *core) startWithin() time.Duration {
	if co.cfg.EffectiveIsolation() == IsolationOff {
		return 0
	}
	return co.cfg.Bulkheads[0].StartWithin
}

func (co *core) headroomEnabled() bool { return co.startWithin() > 0 }

// isShort reports whether a run time is short.
func (co *core) isShort(ran time.Duration) bool { return ran <= co.shortMax() }

func (co *core) shortMax() time.Duration { return 2 * co.startWithin() }

// runs summarizes recent run times as decaying sums over about runsMemory jobs, in seconds.
type runs struct{ sum, squares float32 }

// runsMemory is large enough to notice that one job in twenty takes a hundred times as long.
const runsMemory = 256

// observe adds a run time.
func (r *runs) observe(ran time.Duration) {
	t := float32(max(ran, time.Microsecond).Seconds())
	r.sum += t - r.sum/runsMemory
	r.squares += t*t - r.squares/runsMemory
}

// typical returns the time-weighted mean run time: that of the job found in a slot at a random
// moment. The plain mean would classify jobs as short although some occupy their slots for long.
func (r runs) typical() time.Duration {
	return time.Duration(float64(r.squares) / float64(r.sum) * float64(time.Second))
}

// ownRunsMin is the number of samples from which a tenant's own run times are used instead of those
// of all tenants.
const ownRunsMin = 4

// typical returns the run time of a tenant's jobs of an operation, or false if it is unknown.
// Declared costs are ignored.
func (co *core) typical(t *tenant, op *operation) (time.Duration, bool) {
	e := t.find(op.name)
	switch {
	case e != nil && e.runs.sum > 0 && e.cost().Samples >= ownRunsMin:
		return e.runs.typical(), true
	case op.runs.sum > 0:
		return op.runs.typical(), true
	case e != nil && e.runs.sum > 0:
		return e.runs.typical(), true
	}
	return 0, false
}

// expectShort reports whether a tenant's jobs of an operation have been short.
func (co *core) expectShort(t *tenant, op *operation) bool {
	ran, known := co.typical(t, op)
	return known && co.isShort(ran)
}

// classifyRuns reports whether run times are known, short and instant.
func (co *core) classifyRuns(r runs) [3]bool {
	if r.sum == 0 {
		return [3]bool{}
	}
	return [3]bool{true, co.isShort(r.typical()), r.typical() <= instantMax}
}

// instantMax is the longest typical run time of an instant job: one that takes no longer than the
// commit between a worker's report and its next lease.
const instantMax = 5 * time.Millisecond

// instant reports whether a tenant's jobs of an operation have been instant.
func (co *core) instant(t *tenant, op *operation) bool {
	ran, known := co.typical(t, op)
	return known && ran <= instantMax
}

// isSlow reports whether other tenants would notice waiting for a job of this run time.
func (co *core) isSlow(ran time.Duration) bool { return ran > co.startWithin()/4 }

func (co *core) usualRun(id cell.TenantID, name cell.Operation) time.Duration {
	if t := co.tenantOf(id); t != nil {
		if e := t.find(name); e != nil && e.runs.sum > 0 {
			return e.runs.typical()
		}
	}
	if op := co.offers.operations[name]; op != nil && op.runs.sum > 0 {
		return op.runs.typical()
	}
	return 0
}

// noteSpeed outdates the summaries of all lanes if an operation's new run times could change them.
func (co *core) noteSpeed(before, after runs) {
	if before.sum == 0 || co.speedOf(before.typical()) != co.speedOf(after.typical()) {
		co.shared.speedChanges++
	}
}

func (co *core) speedOf(ran time.Duration) speed {
	return speed{short: co.isShort(ran), instant: ran <= prefetchedRunMax}
}
