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

// purgeStalledAfter is how long a purge may take before it is reported. The purge continues.
const purgeStalledAfter = 5 * time.Minute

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

// stalled looks only at purges. A wipe takes as long as its tenant is large, and a cell that does
// not respond is a problem of its own.
func (w erasureWait) stalled(stage command.Stage, now cell.Instant) bool {
	return stage == command.StageWiped && w.since != 0 && now.Sub(w.since) >= purgeStalledAfter
}

// setWaiting records what a deletion is waiting for, to be shown in its receipt.
func (e eraser) setWaiting(c *command.AdvanceDeletion, what string) {
	key := erasureKey{e.log, c.Tenant}
	since := cmp.Or(e.leadership.waitOf(key).since, e.server.instant())
	e.leadership.erasing.Store(key, erasureWait{what, since})
}

// advances reports whether a deletion is not stalled in this log.
func (e eraser) advances(c command.AdvanceDeletion) bool {
	wait := e.leadership.waitOf(erasureKey{e.log, c.Tenant})
	return !wait.stalled(c.Erasure.Stage, e.server.instant())
}

// stalledDeletions returns a problem for each deleted tenant whose data stays on some disk.
func (lead *leadership) stalledDeletions(now cell.Instant, view state.View) (all []*pb.Problem) {
	for d := range view.LiveDeletions() {
		for _, e := range d.Erasures {
			wait := lead.waitOf(erasureKey{e.Cell, d.Tenant})
			if !wait.stalled(e.Stage, now) {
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
