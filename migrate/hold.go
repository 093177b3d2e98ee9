package migrate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// The prefixes of the control plane's own hold reasons. The first two are self-healing: the
// migration resumes when the cause is gone.
const (
	HeldLag         = "lag: "
	HeldUnreachable = "unreachable: "
	HeldFences      = "pause: "
	HeldAttempts    = "attempts: "
	HeldDigest      = "digest: "
	HeldBroken      = "copy: "
	HeldPolicy      = "policy: "
	// HeldGate also ends by itself, once its gates pass. It is not among the holds that heal
	// because Apply treats those differently, and replicas of earlier releases must apply a resume
	// alike.
	HeldGate = "gate: "
)

// healing reports whether a hold ends by itself.
func healing(held string) bool {
	return strings.HasPrefix(held, HeldLag) || strings.HasPrefix(held, HeldUnreachable)
}

// Stall tracks since when a migration's gates have been failing. The record cannot tell: its gates
// are rewritten whenever the set of failing ones changes. A new driver begins with the zero value.
type Stall struct {
	since cell.Instant
	step  stallStep
	// copying says that the seed advanced at since.
	copying bool
}

// stallStep changes whenever a migration makes progress.
type stallStep struct {
	entered, resumed cell.Instant
	phases           [2]Phase
	seeded           [2]uint64
}

// NoteStall updates o.Stall. Waiting for a turn is no failure, and the time starts again with every
// step and with every part of the seed that is copied.
func (o *Observed) NoteStall(r Record, now cell.Instant, cfg Config) {
	step := stallStep{entered: r.Entered, resumed: r.Resumed}
	for i := range r.Lanes {
		step.phases[i], step.seeded[i] = r.Lanes[i].Phase, o.Target.Lanes[i].Cursor.Seeded
	}
	_, fails := firstFailure(Gates(r, *o, cfg))
	switch s := &o.Stall; {
	case !fails || o.Target.At == 0 && o.Target.Since == 0: // the latter: nothing was asked yet
		*s = Stall{}
	case s.since == 0 || step != s.step:
		*s = Stall{since: now, step: step, copying: s.since != 0 && step.seeded != s.step.seeded}
	}
}

// isFailure reports whether a gate fails, and is not the wait for a turn.
func isFailure(g Gate) bool { return g.Verdict == Fail && g.Name != GateTurn }

func firstFailure(gates []Gate) (Gate, bool) {
	i := slices.IndexFunc(gates, isFailure)
	if i < 0 {
		return Gate{}, false
	}
	return gates[i], true
}

// stalled reports whether gates have been failing for too long.
func (d *planner) stalled() bool {
	return d.o.Stall.since != 0 && d.now.Sub(d.o.Stall.since) >= d.cfg.GateTimeout
}

// waitAtGates waits for gates that fail, and holds the migration once they have for too long.
func (d *planner) waitAtGates(gates []Gate) {
	if g, fails := firstFailure(gates); fails && d.stalled() && d.r.Held == "" {
		why := fmt.Sprintf("%s has failed for %s: %s", g.Name, d.cfg.GateTimeout, g.Evidence)
		d.propose(Event{Kind: EventHold, Why: HeldGate + why, Gates: gates})
	}
	d.waitFor(0, failing(gates))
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
