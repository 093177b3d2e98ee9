package migrate

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// rule is one row of the transition table in ruleOf: an event's preconditions and its effect.
type rule struct {
	from   []State
	phases []Phase // of the event's class; none for kinds without one
	// forward events are rejected while the migration is held.
	forward bool
	// reject returns any further reason to reject the event, or "". l is the lane of the event's
	// class, or nil.
	reject func(r *Record, l *Lane, e *Event) string
	// do modifies r, which is a copy. It must not modify r's slices, which are shared.
	do func(r *Record, l *Lane, e *Event)
	// to and toPhase return the next state and phase. Nil means no change.
	to      func(State) State
	toPhase func(Phase) Phase
}

// ruleOf is the table of transitions. Every change of an epoch or of an owner is in here.
func ruleOf(k Kind) (rule, bool) {
	switch k {
	case EventPass:
		return rule{
			from: span(Declared, Ramping), forward: true, reject: rejectPass,
			do: doPass, to: stateAfter,
		}, true
	case EventHold:
		return rule{
			from: holdable(), reject: rejectHold,
			do: func(r *Record, _ *Lane, e *Event) { r.Held = Clip(e.Why) },
		}, true
	case EventResume:
		return rule{from: holdable(), reject: rejectResume, do: doResume}, true
	case EventProgress:
		return rule{
			from: live(), reject: rejectProgress,
			do: func(r *Record, _ *Lane, e *Event) { r.Progress = *e.Progress },
		}, true
	case EventGates:
		return rule{from: live(), reject: rejectGates}, true
	case EventAllow:
		return rule{
			from: span(Declared, Ramping), phases: []Phase{AtSource}, reject: rejectAllow,
			do: func(_ *Record, l *Lane, _ *Event) { l.Allowed = true },
		}, true
	case EventThrottle:
		return rule{
			from: live(), reject: rejectThrottle, do: func(r *Record, _ *Lane, e *Event) {
				r.Options.BytesPerSecond = e.BytesPerSecond
			},
		}, true
	case EventRestart, EventAbort, EventReverse, EventComplete, EventEnd:
		return ruleOfTurn(k), true
	case EventFence, EventUnfence, EventCommit, EventActivate, EventObserved, EventReverseFence,
		EventReverseCommit, EventReverseActivate:
		return ruleOfSwitch(k), true
	default:
		return rule{}, false
	}
}

// ruleOfTurn returns the rules for events that redirect or end a migration.
func ruleOfTurn(k Kind) rule {
	switch k { //nolint:exhaustive // ruleOf has the others
	case EventRestart:
		return rule{
			from: span(Admitted, Ramping), forward: true, reject: rejectRestart,
			do: doRestart, to: always(Admitted),
		}
	case EventAbort:
		return rule{from: span(Declared, CutOver), reject: rejectAbort, do: doTurn, to: always(Aborting)}
	case EventReverse:
		return rule{from: []State{Ramping, CutOver}, reject: rejectReverse, do: doTurn, to: always(Reversing)}
	case EventComplete:
		return rule{from: []State{CutOver, Reversing}, reject: rejectComplete, do: doComplete, to: always(Draining)}
	default: // EventEnd
		return rule{
			from: []State{Draining, Aborting, Reversing}, forward: true, reject: rejectEnd,
			do: doEnd, to: endOf,
		}
	}
}

// ruleOfSwitch returns the rules for events that switch a class.
func ruleOfSwitch(k Kind) rule {
	switch k { //nolint:exhaustive // ruleOf has the others
	case EventFence:
		return rule{
			from: []State{Ramping}, phases: []Phase{AtSource}, forward: true, reject: rejectFence,
			do: doFence, toPhase: became(Fencing),
		}
	case EventUnfence:
		return rule{
			from: []State{Ramping, Reversing}, phases: []Phase{Fencing, ReverseFencing}, do: doUnfence,
			toPhase: unfenced,
		}
	case EventCommit:
		return rule{
			from: []State{Ramping}, phases: []Phase{Fencing}, forward: true, reject: rejectCommit,
			do: doCommit, toPhase: became(Committed),
		}
	case EventActivate:
		return rule{
			from: []State{Ramping, Reversing}, phases: []Phase{Committed}, reject: rejectActivate,
			do: doActivate, toPhase: became(Observing),
		}
	case EventObserved:
		return rule{
			from: []State{Ramping}, phases: []Phase{Observing}, forward: true, reject: rejectFailed,
			toPhase: became(Moved),
		}
	case EventReverseFence:
		return rule{
			from: []State{Reversing}, phases: []Phase{Observing, Moved}, forward: true,
			reject: rejectReverseFence, do: doFence,
			toPhase: became(ReverseFencing),
		}
	case EventReverseCommit:
		return rule{
			from: []State{Reversing}, phases: []Phase{ReverseFencing}, forward: true,
			reject: rejectCommit, do: doCommit,
			toPhase: became(ReverseCommitted),
		}
	default: // EventReverseActivate
		return rule{
			from: []State{Reversing}, phases: []Phase{ReverseCommitted}, reject: rejectActivate,
			do: doActivate, toPhase: became(Returned),
		}
	}
}

// span returns the states from a to b; States are numbered in the order in which they come.
func span(a, b State) []State {
	var all []State
	for s := a; s <= b; s++ {
		all = append(all, s)
	}
	return all
}

// live returns the states of a migration that has not ended.
func live() []State { return append(span(Declared, Draining), Aborting, Reversing) }

// holdable returns the states that can be held. Aborting cannot, since its only step is to end.
func holdable() []State { return append(span(Declared, Draining), Reversing) }

func always(s State) func(State) State { return func(State) State { return s } }

func became(p Phase) func(Phase) Phase { return func(Phase) Phase { return p } }

// stateAfter returns the state that follows one whose gate was passed.
func stateAfter(s State) State { return s + 1 }

func endOf(s State) State {
	switch s { //nolint:exhaustive // the rule lets no other through
	case Draining:
		return Released
	case Aborting:
		return Aborted
	default:
		return RolledBack
	}
}

// unfenced returns a class's phase after its switch is given up.
func unfenced(p Phase) Phase {
	if p == Fencing {
		return AtSource
	}
	return Moved
}

func rejectPass(r *Record, l *Lane, e *Event) string {
	if r.State == Ramping && !r.all(Moved) {
		return "not every class has moved"
	}
	return rejectFailed(r, l, e)
}

// rejectFailed rejects an event that carries a failed gate.
func rejectFailed(_ *Record, _ *Lane, e *Event) string {
	for _, g := range e.Gates {
		if g.Verdict == Fail {
			return fmt.Sprintf("the gate %s has not passed: %s", g.Name, g.Evidence)
		}
	}
	return ""
}

func rejectHold(r *Record, _ *Lane, e *Event) string {
	switch {
	case e.Why == "":
		return "a hold needs a reason"
	case r.Held == Clip(e.Why):
		return "it is already held for this reason"
	}
	return ""
}

func rejectResume(r *Record, _ *Lane, _ *Event) string {
	if r.Held == "" {
		return "it is not held"
	}
	return ""
}

func rejectProgress(r *Record, _ *Lane, e *Event) string {
	switch {
	case e.Progress == nil:
		return "it reports no progress"
	case e.Progress.At < r.Progress.At:
		return "a later checkpoint is known"
	}
	return ""
}

func rejectGates(_ *Record, _ *Lane, e *Event) string {
	if len(e.Gates) == 0 {
		return "it reports no gates"
	}
	return ""
}

func rejectAllow(_ *Record, l *Lane, _ *Event) string {
	if l.Allowed {
		return "it is already allowed"
	}
	return ""
}

func rejectThrottle(_ *Record, _ *Lane, e *Event) string {
	if e.BytesPerSecond < BytesPerSecondMin || e.BytesPerSecond > BytesPerSecondMax {
		return fmt.Sprintf("bytes_per_second is %d: use %d to %d",
			e.BytesPerSecond, BytesPerSecondMin, BytesPerSecondMax)
	}
	return ""
}

func rejectRestart(r *Record, _ *Lane, _ *Event) string {
	switch {
	case r.committed():
		return "a class was committed: the migration can only continue or be reversed"
	case r.Retries >= AttemptsMax:
		return fmt.Sprintf("%d attempts were given up since an operator last acted: resume it "+
			"first", r.Retries)
	}
	return ""
}

func rejectAbort(r *Record, _ *Lane, _ *Event) string {
	if r.committed() {
		return "a class was committed, which is past the point of no return: use reverse"
	}
	return ""
}

func rejectReverse(r *Record, _ *Lane, _ *Event) string {
	if !r.committed() {
		return "no class has been committed yet: use abort"
	}
	return ""
}

// rejectComplete requires the target to serve both classes. A stuck rollback can therefore be given
// up until it has moved something.
func rejectComplete(r *Record, _ *Lane, _ *Event) string { return rejectUnlessServed(r, r.Target) }

func rejectEnd(r *Record, _ *Lane, _ *Event) string {
	if r.State == Draining {
		return rejectUnlessServed(r, r.Target)
	}
	return rejectUnlessServed(r, r.Source)
}

// rejectUnlessServed requires one cell to serve both classes.
func rejectUnlessServed(r *Record, want cell.ID) string {
	for i := range r.Lanes {
		if l := &r.Lanes[i]; l.Owner != want || !l.resting() {
			return fmt.Sprintf("a class is %s at %s", l.Phase, l.Owner)
		}
	}
	return ""
}

func rejectFence(r *Record, l *Lane, e *Event) string {
	switch {
	case r.Options.Manual && !l.Allowed:
		return "it waits for an operator to switch it"
	case l.Staged == 0:
		return "nothing is staged for it"
	case e.Class != r.Order[0] && r.Lanes[r.Order[0].Index()].Phase != Moved:
		return fmt.Sprintf("%s comes first", r.Order[0])
	}
	return rejectUnproved(r, l, e)
}

func rejectReverseFence(r *Record, l *Lane, e *Event) string {
	for i := range r.Lanes {
		if o := &r.Lanes[i]; o != l && !o.resting() {
			return fmt.Sprintf("another class is %s", o.Phase)
		}
	}
	return rejectUnproved(r, l, e)
}

// rejectUnproved rejects a fence that does not carry freshly passed gates.
func rejectUnproved(r *Record, l *Lane, e *Event) string {
	if len(e.Gates) == 0 {
		return "the gates have not passed for it"
	}
	return rejectFailed(r, l, e)
}

func rejectCommit(r *Record, l *Lane, e *Event) string {
	switch {
	case e.Position == 0:
		return "it reports no fence position"
	case e.Digest == [32]byte{}:
		return "it reports no digest"
	}
	return rejectFailed(r, l, e)
}

func rejectActivate(_ *Record, _ *Lane, e *Event) string {
	if e.Pause < 0 {
		return "the pause is negative"
	}
	return ""
}

// doPass provisions an attempt by giving its lanes an epoch higher than any that the cells have
// seen. An attempt that had to clean up gets a new number, so that a late wipe cannot hit a lane
// that is being filled.
func doPass(r *Record, _ *Lane, e *Event) {
	if r.State != Admitted {
		return
	}
	if r.Attempt > 1 {
		r.Attempt++
	}
	for i := range r.Lanes {
		l := &r.Lanes[i]
		l.Staged = max(l.Staged, l.Epoch, e.Floor[i]) + 1
	}
}

func doResume(r *Record, _ *Lane, e *Event) {
	if !r.HoldKind().transient() {
		r.Retries = 0
		for i := range r.Lanes {
			r.Lanes[i].Fences = 0
		}
	}
	r.Held = ""
	r.Resumed = e.Time
}

func doRestart(r *Record, l *Lane, e *Event) {
	doTurn(r, l, e)
	r.Attempt++
	r.Retries++
	r.Progress = Progress{}
	r.Entered = e.Time
	for i := range r.Lanes {
		r.Lanes[i].Fences = 0
	}
}

// doTurn lifts any hold and undoes uncommitted fences. The new state rejects a late commit.
func doTurn(r *Record, _ *Lane, e *Event) {
	r.Held = ""
	for i := range r.Lanes {
		if l := &r.Lanes[i]; l.Phase == Fencing {
			doUnfence(r, l, e)
			l.Phase = AtSource
		}
	}
}

func doComplete(r *Record, l *Lane, e *Event) {
	doTurn(r, l, e)
	for i := range r.Lanes {
		r.Lanes[i].Phase = Moved
	}
}

func doEnd(r *Record, _ *Lane, e *Event) { r.Ended = e.Time }

func doFence(_ *Record, l *Lane, e *Event) {
	l.Epoch = max(l.Epoch+1, l.Staged)
	l.FencedAt = e.Time
	l.Position, l.Change, l.Digest = 0, 0, [32]byte{}
	l.Wait = e.Wait
}

func doUnfence(_ *Record, l *Lane, e *Event) {
	l.Epoch++
	l.Fences++
	l.UnfencedAt = e.Time
	l.Pause = max(0, e.Time.Sub(l.FencedAt))
}

func doCommit(r *Record, l *Lane, e *Event) {
	l.Epoch++
	l.Position, l.Change, l.Digest = e.Position, e.Change, e.Digest
	l.CommittedAt, l.Fences = e.Time, 0
	l.Owner = r.other(l.Owner)
}

func doActivate(_ *Record, l *Lane, e *Event) {
	l.ActivatedAt, l.Pause = e.Time, e.Pause
}

// committed reports whether a class was ever committed to the target.
func (r *Record) committed() bool {
	return slices.ContainsFunc(r.Lanes[:], func(l Lane) bool { return l.Phase >= Committed })
}

func (r *Record) all(p Phase) bool {
	return !slices.ContainsFunc(r.Lanes[:], func(l Lane) bool { return l.Phase != p })
}

func (r *Record) other(id cell.ID) cell.ID {
	if id == r.Source {
		return r.Target
	}
	return r.Source
}

// resting reports whether the class is being served by its owner instead of being switched.
func (l *Lane) resting() bool {
	return l.Phase == AtSource || l.Phase == Observing || l.Phase == Moved || l.Phase == Returned
}
