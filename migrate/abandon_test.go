package migrate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
)

// loss is the permanent loss of a cell, which the operator then abandons.
type loss struct {
	cell        cell.ID
	discardCopy bool
	both        bool // the survivor is abandoned too
}

// lose applies a loss. It returns what the survivor must hold in the end, by Class.Index.
func (w *protocolState) lose(l loss) (want [2]jobs) {
	survivor := w.r.other(l.cell)
	for _, c := range cell.Classes() {
		lane := w.at(survivor, c)
		if seen := lane.see(); w.r.Owner(c) == survivor || w.r.canOpen(&seen) {
			want[c.Index()] = lane.content
		}
	}
	r := w.r.Abandon(l.cell, l.discardCopy, soon)
	if l.both {
		r = r.Abandon(survivor, false, soon)
	}
	w.take(r)
	return want
}

// endsAfterLoss returns why the migration does not end correctly after a loss, or "". The calls
// that were in flight arrive after the given number of the driver's rounds.
func endsAfterLoss(w protocolState, l loss, lateAfter int) string {
	before, survivor := w.r, w.r.other(l.cell)
	want := w.lose(l)
	if err := w.r.Check(); err != nil {
		return err.Error()
	}
	inFlight := w.late
	arrive := func() {
		for _, m := range inFlight {
			w.deliver(m, correct, false)
		}
	}
	for round := 0; !w.r.Done(); round++ {
		if round == lateAfter {
			arrive()
		}
		if round == 20 {
			return "the migration does not end: " + w.String()
		}
		w.look(survivor)
		for _, m := range w.next(soon, correct) {
			if to := calledCell(m.effect); to == l.cell || l.both && to != "" {
				return fmt.Sprintf("%s goes to an abandoned cell", describe(m.effect))
			}
			w.deliver(m, correct, true)
		}
	}
	arrive()
	if w.bad != "" || l.both {
		return w.bad
	}
	for _, c := range cell.Classes() {
		lane, owned := w.at(survivor, c), before.Owner(c) == survivor
		switch serves := lane.known && lane.mode == cell.ModeOpen; {
		case w.r.Owner(c) != survivor && (owned || lane.known && lane.mode != cell.ModeTombstone):
			return fmt.Sprintf("%s is assigned to the lost cell in %s", c, w.String())
		case w.r.Owner(c) != survivor && lane.content != (jobs{}):
			return fmt.Sprintf("a copy of %s is left in %s", c, w.String())
		case w.r.Owner(c) != survivor:
		case !serves || lane.epoch != w.r.Lanes[c.Index()].Epoch:
			return fmt.Sprintf("%s is not served in %s", c, w.String())
		case (owned || len(inFlight) == 0) && lane.content != want[c.Index()]:
			return fmt.Sprintf("%s should hold %v in %s", c, want[c.Index()], w.String())
		}
	}
	return ""
}

// calledCell returns the cell that an effect calls, or "" if it calls none.
func calledCell(e Effect) cell.ID {
	switch e := e.(type) {
	case Look:
		return e.Cell
	case Prove:
		return e.Cell
	case Stage:
		return e.Cell
	case Seal:
		return e.Cell
	case Track:
		return e.Cell
	case SetMode:
		return e.Cell
	case Digest:
		return e.Cell
	case Wipe:
		return e.Cell
	case Copy:
		return modelSource + " and " + modelTarget
	default:
		return ""
	}
}

// checkLosses simulates the loss of each cell, and returns the first violation or "".
func checkLosses(w protocolState) string {
	if w.r.Done() {
		return ""
	}
	delays := []int{0}
	if len(w.late) > 0 {
		delays = []int{0, 1, 2, 3, 4}
	}
	for _, id := range []cell.ID{modelSource, modelTarget} {
		for _, l := range []loss{
			{cell: id}, {cell: id, discardCopy: true}, {cell: id, both: true},
		} {
			for _, delay := range delays {
				if why := endsAfterLoss(w, l, delay); why != "" {
					return fmt.Sprintf("after %+v: %s", l, why)
				}
			}
		}
	}
	return ""
}

// In every reachable state, either cell or both can be lost permanently. Abandoning them ends the
// migration, and the survivor keeps everything it had or nothing that blocks a restore.
func TestExploreCellLostForGood(t *testing.T) {
	for name, c := range map[string]struct {
		begin  State
		limits limits
	}{
		"a fault":                 {Declared, limits{faults: 1, late: 1}},
		"a job and an operator":   {Declared, limits{classes: 1, jobs: 1, operators: 1}},
		"the way back with fault": {CutOver, limits{faults: 1, operators: 1, late: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e, f := explore(c.begin, c.limits, correct, statesMax)
			if f != nil {
				t.Fatal(f)
			}
			for i, w := range e.queue {
				if why := checkLosses(*w); why != "" {
					t.Fatalf("%s\n  %s", why, strings.Join(e.path(int32(i)), "\n  "))
				}
			}
			t.Logf("%d worlds", len(e.queue))
		})
	}
}

// The copy is all that is left when the owner is lost, so it must outlive the owner's silence.
func TestCopyIsKeptWhileItsOwnerIsSilent(t *testing.T) {
	for name, c := range map[string]struct {
		state  State
		action Kind
	}{
		"the rollback window ends": {state: CutOver},
		"complete":                 {CutOver, EventComplete},
		"abort":                    {Ready, EventAbort},
	} {
		t.Run(name, func(t *testing.T) {
			w := newProtocolState(limits{})
			w.driveTo(c.state)
			r, o := w.r, w.observed()
			if c.action != 0 {
				var err error
				if r, err = r.Apply(Event{
					Kind: c.action, Attempt: r.Attempt, Time: soon + 1,
				}); err != nil {
					t.Fatal(err)
				}
			}
			owner := r.Lanes[0].Owner
			o.Cell(&r, owner).Reachable, o.Cell(&r, r.other(owner)).At = false, late
			for _, e := range Next(r, o, late, explorerConfig()) {
				mode, _ := e.(SetMode)
				proposal, _ := e.(Propose)
				if mode.Mode == cell.ModeTombstone {
					t.Errorf("got %s, want no tombstone for the only copy", describe(e))
				}
				if proposal.Event.Kind == EventComplete {
					t.Errorf("got %s, want the rollback window to stay open", describe(e))
				}
			}
		})
	}
}
