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
// after one keeps the counts of retries and fences. HoldGate is not transient, because replicas of
// earlier releases reset those counts after it, and all replicas must agree.
func (k HoldKind) transient() bool { return k == HoldLag || k == HoldUnreachable }

// hold proposes a hold.
func (d *planner) hold(kind HoldKind, why string) {
	d.propose(Event{Kind: EventHold, Why: kind.Text(why)})
}

// giveUp restarts a failed attempt. It holds the migration instead after too many attempts or once
// a class is committed.
func (d *planner) giveUp(kind HoldKind, why string) {
	switch {
	case d.r.committed():
		d.hold(kind, why+"; reverse it, or fix the problem and resume it")
	case d.r.Retries >= AttemptsMax:
		d.hold(HoldAttempts, fmt.Sprintf("%d attempts were given up, the last because %s",
			d.r.Retries, why))
	default:
		d.propose(Event{Kind: EventRestart, Why: kind.Text(why)})
	}
}

// unreachable holds the migration if a cell has been unreachable for too long, and reports whether
// it did.
func (d *planner) unreachable() bool {
	for _, id := range []cell.ID{d.r.Source, d.r.Target} {
		s := d.o.Cell(d.r, id)
		if !s.Reachable && s.Since != 0 && d.now.Sub(s.Since) >= d.cfg.UnreachableMax {
			d.hold(HoldUnreachable, fmt.Sprintf("%s has not responded for %s",
				id, d.now.Sub(s.Since).Truncate(time.Second)))
			return true
		}
	}
	return false
}

// waitAtGates waits for gates that fail, and holds the migration once they have for too long.
func (d *planner) waitAtGates(gates []Gate) {
	if g, fails := firstFailure(gates); fails && d.stalled() && d.r.Held == "" {
		why := fmt.Sprintf("%s has failed for %s: %s", g.Name, d.cfg.GateTimeout, g.Evidence)
		d.propose(Event{Kind: EventHold, Why: HoldGate.Text(why), Gates: gates})
	}
	d.waitFor(0, failing(gates))
}

// held keeps copying during a hold, and resumes the migration if the cause is gone.
func (d *planner) held() {
	if d.r.State >= Seeding {
		d.replicate()
	}

	switch kind := d.r.HoldKind(); {
	case kind == HoldGate:
		d.heldAtGate()
	case kind.transient() && d.healed():
		d.propose(Event{Kind: EventResume, Why: "the reason for the hold is gone"})
	}

	d.waitFor(0, "the hold to be lifted: "+d.r.Held)
}

func (d *planner) healed() bool {
	if !d.o.Source.Reachable || !d.o.Target.Reachable {
		return false
	}
	gates := d.gates()
	return !failed(gates, GateLag) && !failed(gates, GateReverseLag)
}

// heldAtGate keeps making the calls that let the gates pass, and resumes in place of the next step.
func (d *planner) heldAtGate() {
	if d.r.State <= Ramping {
		d.forward()
	}
	_, fails := firstFailure(d.gates())
	copying := d.r.State == Seeding && d.o.Stall.copying && !d.stalled()
	stepping := d.proposal != nil && d.proposal.Kind != EventGates && d.proposal.Kind != EventHold
	if !fails || copying || stepping {
		d.proposal = nil
		d.propose(Event{Kind: EventResume, Why: "the migration can make progress again"})
	}
}

// Queued reports whether the migration needs a turn before its next step. One that is held before
// it has copied anything gives up its turn, and waits for a new one when it is resumed.
func (r *Record) Queued() bool {
	interrupted := r.Held != "" || r.Resumed != 0 && r.Resumed >= r.Entered
	return r.State == Declared || r.State < Seeding && interrupted
}

// AwaitsTurn reports whether the recorded gates show the migration queued behind others.
func (r *Record) AwaitsTurn() bool { return r.Queued() && failed(r.Gates, GateTurn) }
