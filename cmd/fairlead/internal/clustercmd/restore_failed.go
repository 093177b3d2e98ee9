package clustercmd

import (
	"cmp"
	"slices"
	"sync"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// This file lets a restore continue past the tenants that fail.

// targetOutagesMax is the number of consecutive tenants for which a target may be unreachable. Its
// other tenants then fail at once, because each of them would wait for restoreOutageMax.
const targetOutagesMax = restoreConcurrency

const resumeRemedy = "run the same command to continue; until then, a partly restored tenant " +
	"accepts no jobs"

// targetOutages tells a target that is down from a tenant that fails.
type targetOutages struct {
	mu     sync.Mutex
	counts map[string]int // by target, since its last response
}

// try returns the result of do, unless the target is down.
func (o *targetOutages) try(target string, do func() error) error {
	o.mu.Lock()
	down := o.counts[target] >= targetOutagesMax
	o.mu.Unlock()
	if down {
		return failure.Newf(failure.Unreachable, "not tried, because %s is unreachable", target)
	}

	err := do()
	unreachable := err != nil && failure.Explain(err).Code == failure.Unreachable

	o.mu.Lock()
	defer o.mu.Unlock()
	if unreachable {
		o.counts[target]++
	} else {
		delete(o.counts, target)
	}
	return err
}

func (row *restoreRow) fail(err error) {
	p := failure.Explain(err)
	row.Outcome, row.Why, row.err = restoreFailed, cmp.Or(p.Why, p.What), err
}

func failedRows(rows []*restoreRow) []*restoreRow {
	return slices.DeleteFunc(slices.Clone(rows), func(row *restoreRow) bool { return row.err == nil })
}

// failedProblem names the tenants that failed. It has the first one's exit code.
func (r *cellRestore) failedProblem(failed []*restoreRow) error {
	names := cli.TextsOf(failed, func(row *restoreRow) string { return row.Tenant })
	return failure.Newf(failure.Explain(failed[0].err).Code, "%d of %d tenants failed: %s",
		len(failed), len(r.rows), someNames(names, int64(len(names)))).
		Because(output.Safe(failed[0].Tenant + ": " + failed[0].Why)).Fix(resumeRemedy)
}
