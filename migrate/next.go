package migrate

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// A migration can take hours, and its driver can die after any call. The driver therefore has no
// position in a script. It repeatedly passes the record and its latest observations of both cells
// to [Next], which works out what is still missing.
//
// Suppose that the record says that the batch class is being fenced at epoch 5. While the source's
// lane appears open, Next returns a SetMode that fences it. Once it appears fenced at epoch 5, Next
// returns a Copy, then the missing Digests, and finally a Propose of the commit. A new driver that
// takes over halfway sees the same lanes, and continues with the same step.
//
// This file chooses the step. forward.go, switch.go and rollback.go lead to the steps themselves.

// ActorControl is the actor of events that the control plane proposes on its own.
const ActorControl = "control"

// Next returns the effects to perform now. It depends only on the record and the observations, so
// it asks for the same effects after a crash or a lost or repeated call. It returns at least one
// effect, possibly a Wait, and at most one Propose.
//
// Stale observations are safe, because proposals rely only on facts that cannot change without a
// later generation of the record. A lane seen fenced at the record's epoch stays fenced and
// unchanged, and a lane that is being filled only advances.
func Next(r Record, o Observed, now cell.Instant, cfg Config) []Effect {
	if r.Done() {
		return []Effect{Wait{For: "nothing: it has finished"}}
	}

	pl := &planner{r: &r, o: &o, now: now, cfg: cfg.WithDefaults()}
	class, switching := r.switching()

	switch {
	case r.Lost != "":
		pl.afterLoss()
	case switching:
		// Callers are waiting for the paused lane, so routine work is left for later.
		pl.switchClass(class)
	default:
		pl.lookAt(r.Source)
		pl.lookAt(r.Target)
		pl.betweenSwitches()
		pl.checkpoint() // last, because the first proposal wins
	}
	return pl.effects()
}

// switching returns the class that is or may be paused. There is at most one, and everything else
// waits for it.
func (r *Record) switching() (cell.Class, bool) {
	for _, class := range r.Order {
		if !r.Lanes[class.Index()].served() {
			return class, true
		}
	}
	return 0, false
}

// inputs holds the arguments of one call of Next. Its methods, such as the gates, have no effects.
type inputs struct {
	r   *Record
	o   *Observed
	now cell.Instant
	cfg Config
}

// lane returns what the record says about a class.
func (in *inputs) lane(class cell.Class) *Lane { return &in.r.Lanes[class.Index()] }

// seen returns what a cell last said about its lane of a class.
func (in *inputs) seen(id cell.ID, class cell.Class) *LaneSeen {
	return &in.o.Cell(in.r, id).Lanes[class.Index()]
}

// hasResponded reports whether the cell has ever responded to this driver. Until then, a missing
// lane does not mean that the cell has none.
func (in *inputs) hasResponded(id cell.ID) bool { return in.o.Cell(in.r, id).At != 0 }

// setByAttempt reports whether the current attempt was the last to set the lane's mode.
func (in *inputs) setByAttempt(seen *LaneSeen) bool {
	return seen.Known && seen.Move == in.r.Move()
}

// setByMigration reports whether any attempt of this migration was the last to set the lane's mode.
func (in *inputs) setByMigration(seen *LaneSeen) bool {
	return seen.Known && seen.Move.Migration == in.r.ID
}

// planner accumulates the results of one call of Next.
type planner struct {
	inputs

	calls    []Effect // the effects on cells
	proposal *Event   // the change to the record, if any
	wait     Wait
}

// betweenSwitches plans the work while no class is being switched.
func (pl *planner) betweenSwitches() {
	// The last switch may have left a lane fenced. That is repaired in every state, even during a
	// hold, because the tenant depends on it.
	for _, class := range pl.r.Order {
		pl.ensureOpen(class)
	}
	if pl.r.State != Draining { // which turns the source's lanes into tombstones instead
		pl.standBy()
	}

	switch {
	case pl.r.State == Aborting: // it cannot be held
		pl.aborting()
	case pl.r.State == Reversing: // it handles a hold itself
		pl.reversing()
	case pl.r.Held != "":
		pl.held()
	case pl.r.State == Draining:
		pl.draining()
	case pl.r.State == CutOver:
		pl.cutOver()
	default:
		pl.forward()
	}
}

// lookAt requests an observation of a cell, unless the last one succeeded and is recent.
func (pl *planner) lookAt(id cell.ID) {
	// Even a quiet migration keeps watching a cell that serves the tenant; see quiet.go.
	ageMax := pl.cfg.LookEvery
	if pl.o.Quiet && pl.r.ownedBy(id) == 0 {
		ageMax = QuietEvery
	}

	seen := pl.o.Cell(pl.r, id)
	current := seen.At != 0 && seen.Reachable && pl.now.Sub(seen.At) < ageMax
	if !current {
		pl.do(Look{Cell: id})
	}
}

// checkpointSlowdown multiplies the checkpoint interval after the cutover. Each checkpoint is an
// entry in the control plane's log, and a rollback window lasts a day by default.
const checkpointSlowdown = 30

// checkpoint proposes the copy's progress for the record, if it has changed.
func (pl *planner) checkpoint() {
	interval := progressEvery
	if pl.r.State >= CutOver {
		interval *= checkpointSlowdown
	}

	recorded, observed := pl.r.Progress, pl.o.Progress
	due := pl.now.Sub(recorded.At) >= interval
	if observed == nil || !due || observed.At <= recorded.At {
		return
	}

	// A later time alone is not worth a log entry.
	recorded.At = observed.At
	if recorded != *observed {
		pl.propose(Event{Kind: EventProgress, Progress: observed})
	}
}

// do adds a call to a cell. Several steps may need the same call, which is made only once.
func (pl *planner) do(call Effect) {
	if !slices.Contains(pl.calls, call) {
		pl.calls = append(pl.calls, call)
	}
}

// propose proposes an event, unless another is proposed already. A second event would be rejected,
// because the first changes the record's generation.
func (pl *planner) propose(event Event) {
	if pl.proposal != nil {
		return
	}

	event.Attempt = pl.r.Attempt
	event.Time = pl.now
	event.Actor = ActorControl
	event.Why = Clip(event.Why)
	event.Gates = clipped(event.Gates)
	pl.proposal = &event
}

// waitFor sets the reason for waiting. The first call wins.
func (pl *planner) waitFor(until cell.Instant, what string) {
	if pl.wait.For == "" {
		pl.wait = Wait{Until: until, For: what}
	}
}

// effects returns the calls, then the proposal and then the wait.
func (pl *planner) effects() []Effect {
	effects := pl.calls
	if pl.proposal != nil {
		effects = append(effects, Propose{Event: *pl.proposal})
	}

	if len(effects) == 0 && pl.wait.For == "" {
		pl.wait.For = "the cells"
	}
	if pl.wait.For != "" {
		effects = append(effects, pl.wait)
	}
	return effects
}

// proposeIfPassed proposes an event with the gates as its evidence. If a gate fails, it waits and
// records the gates instead, so that an operator can see why.
func (pl *planner) proposeIfPassed(gates []Gate, event Event) {
	if anyFails(gates) {
		pl.waitAtGates(gates)
		pl.recordChangedGates(gates)
		return
	}

	event.Gates = gates
	pl.propose(event)
}

// recordChangedGates records the gates if the set of failing ones has changed, or a step has begun
// or ceased to fail. New evidence alone is not recorded, because it changes all the time.
func (pl *planner) recordChangedGates(gates []Gate) {
	recorded := pl.r.Gates
	unchanged := sameFailures(gates, recorded) &&
		showsFailingStep(gates) == showsFailingStep(recorded)
	tooSoon := pl.now.Sub(pl.r.GatesAt) < progressEvery
	if unchanged || tooSoon {
		return
	}

	pl.propose(Event{Kind: EventGates, Gates: gates})
}
