package controlserver

import (
	"cmp"
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// purgeSlowAfter is how long a purge may take before it is checked less often.
	purgeSlowAfter = 5 * time.Minute
	// purgeStalledAfter is how long a purge may take before it is reported. The purge continues. A
	// healthy one may need several snapshots, each of which takes over a minute in a large cell.
	purgeStalledAfter = 30 * time.Minute
)

// erasureKey identifies a deletion in one log.
type erasureKey struct {
	log    cell.ID
	tenant cell.TenantID
}

// erasureWait says why a deletion has not reached its next stage in a log.
type erasureWait struct {
	what  string
	since cell.Instant // when this leader first found it waiting in its current stage
}

// waitOf returns the zero value for a deletion that is not waiting.
func (lead *leadership) waitOf(key erasureKey) erasureWait {
	stored, _ := lead.erasing.Load(key)
	wait, _ := stored.(erasureWait)
	return wait
}

// purgingFor returns how long a purge has waited, and 0 in other stages. A wipe takes as long as
// its tenant is large, and a cell that does not respond is a problem of its own.
func (w erasureWait) purgingFor(stage command.Stage, now cell.Instant) time.Duration {
	if stage != command.StageWiped || w.since == 0 {
		return 0
	}
	return now.Sub(w.since)
}

// setWaiting records what a deletion is waiting for, to be shown in its receipt.
func (e eraser) setWaiting(c *command.AdvanceDeletion, what string) {
	key := erasureKey{e.log, c.Tenant}
	since := cmp.Or(e.leadership.waitOf(key).since, e.server.instant())
	e.leadership.erasing.Store(key, erasureWait{what, since})
}

// advances reports whether a deletion is not held up in this log.
func (e eraser) advances(c command.AdvanceDeletion) bool {
	wait := e.leadership.waitOf(erasureKey{e.log, c.Tenant})
	return wait.purgingFor(c.Erasure.Stage, e.server.instant()) < purgeSlowAfter
}

// stalledDeletions returns a problem for each deleted tenant whose data stays on some disk.
func (lead *leadership) stalledDeletions(now cell.Instant, view state.View) (all []*pb.Problem) {
	for d := range view.LiveDeletions() {
		for _, e := range d.Erasures {
			wait := lead.waitOf(erasureKey{e.Cell, d.Tenant})
			if wait.purgingFor(e.Stage, now) < purgeStalledAfter {
				continue
			}

			p := problem.Of(problem.StalledDeletions, problem.Warning, &pb.ProblemSubject{
				Tenant: string(d.Tenant), Cell: string(e.Cell),
				Detail: fmt.Sprintf("the purge in %s waits for %s",
					cmp.Or(e.Cell, "the control plane"), wait.what),
			})
			p.StartTime, all = wire.Time(wait.since), append(all, p)
			break
		}
	}
	return all
}
