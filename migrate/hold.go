package migrate

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// HoldKind says why a migration takes no forward step. Decisions depend on the kind, and the rest
// of [Record.Held] is for people.
type HoldKind uint8

// The kinds of holds. HoldLag, HoldUnreachable and HoldGate end by themselves, and the others wait
// for an operator.
const (
	HoldNone        HoldKind = iota // the migration is not held
	HoldLag                         // a copy is too far behind
	HoldUnreachable                 // a cell does not respond
	HoldGate                        // a gate has failed for too long
	HoldFences                      // the pause of a switch was too long too often
	HoldAttempts                    // too many attempts were given up
	HoldDigest                      // the cells' data differs
	HoldBroken                      // the copy cannot continue
	HoldPolicy                      // the receiving cell rejects the tenant's settings
	HoldOperator                    // an operator paused the migration
	HoldUnknown                     // a kind that this release does not know
)

// transient reports whether a hold ends once both cells respond and the copy is current. Resuming
// after one keeps the counts of retries and fences. HoldGate is not transient, because stored logs
// reset those counts after it, and must replay as they were written.
func (k HoldKind) transient() bool { return k == HoldLag || k == HoldUnreachable }

// hold proposes a hold.
func (pl *planner) hold(kind HoldKind, why string) {
	pl.propose(Event{Kind: EventHold, Why: kind.Text(why)})
}

// giveUp restarts a failed attempt. It holds the migration instead after too many attempts or once
// a class is committed.
func (pl *planner) giveUp(kind HoldKind, why string) {
	switch {
	case pl.r.committed():
		pl.hold(kind, why+"; reverse it, or fix the problem and resume it")
	case pl.r.Retries >= AttemptsMax:
		pl.hold(HoldAttempts, fmt.Sprintf("%d attempts were given up, the last because %s",
			pl.r.Retries, why))
	default:
		pl.propose(Event{Kind: EventRestart, Why: kind.Text(why)})
	}
}

// unreachable holds the migration if a cell has been unreachable for too long, and reports whether
// it did.
func (pl *planner) unreachable() bool {
	for _, id := range []cell.ID{pl.r.Source, pl.r.Target} {
		s := pl.o.Cell(pl.r, id)
		if !s.Reachable && s.Since != 0 && pl.now.Sub(s.Since) >= pl.cfg.UnreachableMax {
			pl.hold(HoldUnreachable, fmt.Sprintf("%s has not responded for %s",
				id, pl.now.Sub(s.Since).Truncate(time.Second)))
			return true
		}
	}
	return false
}

// waitAtGates waits for gates that fail, and holds the migration once they have for too long.
func (pl *planner) waitAtGates(gates []Gate) {
	if g, fails := firstFailure(gates); fails && pl.stalled() && pl.r.Held == "" {
		why := fmt.Sprintf("%s has failed for %s: %s", g.Name, pl.cfg.GateTimeout, g.Evidence)
		pl.propose(Event{Kind: EventHold, Why: HoldGate.Text(why), Gates: gates})
	}
	pl.waitFor(0, describeFailure(gates))
}

// held keeps copying during a hold, and resumes the migration if the cause is gone.
func (pl *planner) held() {
	if pl.r.State >= Seeding {
		pl.replicate()
	}

	switch kind := pl.r.HoldKind(); {
	case kind == HoldGate:
		pl.heldAtGate()
	case kind.transient() && pl.healed():
		pl.propose(Event{Kind: EventResume, Why: "the reason for the hold is gone"})
	}

	pl.waitFor(0, "the hold to be lifted: "+pl.r.Held)
}

func (pl *planner) healed() bool {
	if !pl.o.Source.Reachable || !pl.o.Target.Reachable {
		return false
	}
	gates := pl.gates()
	return !failed(gates, GateLag) && !failed(gates, GateReverseLag)
}

// heldAtGate keeps making the calls that let the gates pass, and resumes in place of the next step.
func (pl *planner) heldAtGate() {
	if pl.r.State <= Ramping {
		pl.forward()
	}
	_, fails := firstFailure(pl.gates())
	copying := pl.r.State == Seeding && pl.o.Stall.copying && !pl.stalled()
	stepping := pl.proposal != nil && pl.proposal.Kind != EventGates &&
		pl.proposal.Kind != EventHold
	if !fails || copying || stepping {
		pl.proposal = nil
		pl.propose(Event{Kind: EventResume, Why: "the migration can make progress again"})
	}
}

// Queued reports whether the migration needs a turn before its next step. One that is held before
// it has copied anything gives up its turn, and waits for a new one when it is resumed.
func (r *Record) Queued() bool {
	interrupted := r.Held != "" || (r.Resumed != 0 && r.Resumed >= r.Entered)
	return r.State == Declared || (r.State < Seeding && interrupted)
}

// AwaitsTurn reports whether the recorded gates show the migration queued behind others.
func (r *Record) AwaitsTurn() bool { return r.Queued() && failed(r.Gates, GateTurn) }
