package engine

import (
	"github.com/fairlead/fairlead/cell"
)

// This file is a cell's half of the reason why two cells never both accept a job's outcome.
//
// A lane is one tenant's jobs in one class. While it migrates, two cells have its jobs, and a
// worker's report can reach either. The cells share no lock and no clock. Instead, each keeps the
// lane's mode in its own log, and accepts submissions, grants and outcomes only while that mode is
// open. CheckLane tests that, and CheckOutcome (apply_outcome.go) calls it for every outcome.
// Suppose that a lane moves from cell-a to cell-b while a worker runs job 17:
//
//	cell-a   cell-b   event                                       an outcome of job 17 is
//	open     staged   cell-b copies the lane                      accepted by cell-a
//	fenced   staged   cell-a logs the fence as entry 900          rejected by both
//	fenced   staged   cell-b has every change up to entry 900     rejected by both
//	fenced   staged   the control plane names cell-b the owner    rejected by both
//	fenced   open     cell-b logs that the lane is open           accepted by cell-b
//
// The log puts the outcome either before entry 900 or after it. Before it, the outcome is part of
// the copy, and cell-b treats a repeated report as a duplicate. After it, cell-a rejects the
// outcome, and the gateway sends it on to cell-b, which has the job's lease and token.
//
// Three rules keep the lane from being open in both cells:
//
//  1. A fence never times out. Only a later entry in the same log can open the lane.
//  2. A cell is told to open a lane only once the control plane's log names it the owner, and the
//     owner changes only after the fence is in the old owner's log. handOver (migrate/switch.go)
//     waits for the fence, doCommit (migrate/rules.go) changes the owner, and activate
//     (migrate/cutover.go) then gives the order.
//  3. Such an order carries an epoch, and a lane opens only at a higher epoch than its present one
//     (transition, checkMode). A delayed order of epoch 5 cannot undo a fence of epoch 6.
//
// migrate/fence.go shows how the control plane keeps its part of the same three rules.
//
// The guarantee has one condition: a cell that an operator treats as lost must really have stopped.
// Abandoning it, or restoring its tenants into other cells, changes the owner without a fence. If
// the cell is only cut off, its lane stays open, and it can accept outcomes until it reaches the
// control plane again; see migrate/abandon.go.
//
// modes_stage.go prepares a lane for a copy, and removes the copy that a migration leaves behind.

// CheckLane returns nil if the lane accepts requests from a caller that knows it at epoch, where 0
// means not given. Otherwise it returns a *LaneError that wraps ErrLaneMoving, ErrLaneMoved or
// ErrLaneBehind.
func (l *Lane) CheckLane(epoch cell.Epoch) error {
	if l.Erased() {
		return ErrTenantUnknown // no other cell has it either
	}

	// A lane that no migration has touched has epoch 0, and serves callers of any epoch.
	bothKnown := l.Epoch != 0 && epoch != 0
	callerIsBehind := bothKnown && epoch < l.Epoch
	callerIsAhead := bothKnown && epoch > l.Epoch

	var reason error
	switch {
	case l.isOpen() && !callerIsBehind:
		// A later epoch is safe. The control plane named this cell at that epoch, and only an entry
		// in this log could have closed the lane.
		return nil
	case l.Mode == cell.ModeFenced:
		reason = ErrLaneMoving
	case callerIsAhead:
		// The caller knows of a change that has yet to arrive. Any other cell would redirect it
		// back here.
		reason = ErrLaneBehind
	default:
		reason = ErrLaneMoved
	}

	return &LaneError{Lane: l.ID, Mode: l.Mode, Epoch: l.Epoch, Err: reason}
}

// modeRule says whether a lane may go from a mode to another, and at which epoch.
type modeRule uint8

const (
	modeNever  modeRule = iota
	modeHigher          // only at a higher epoch
	modeSame            // also at the same epoch, by the lane's current move
)

// modeCount is the number of modes.
const modeCount = int(cell.ModeTombstone) + 1

// transition returns the rule for a ModeFact that changes a lane's mode. Staging has its own fact.
//
// Any mode but staged may also repeat at a later epoch. That happens when this cell missed the
// steps in between, such as a fence that was abandoned before it arrived.
func transition(from, to cell.Mode) modeRule {
	if !to.Valid() {
		return modeNever
	}

	rules := [modeCount][modeCount]modeRule{
		cell.ModeOpen: {
			cell.ModeOpen:   modeHigher,
			cell.ModeFenced: modeHigher, // the lane rejects requests from this entry on
		},
		cell.ModeFenced: {
			cell.ModeFenced:    modeHigher,
			cell.ModeOpen:      modeHigher, // the handover was abandoned
			cell.ModeStandby:   modeSame,   // another cell owns the lane and replicates it here
			cell.ModeTombstone: modeSame,
		},
		cell.ModeStaged: {
			cell.ModeOpen:      modeHigher, // the copy is complete, and this cell is the owner
			cell.ModeTombstone: modeSame,
		},
		cell.ModeStandby: {
			cell.ModeStandby:   modeHigher,
			cell.ModeOpen:      modeHigher, // the migration was rolled back
			cell.ModeTombstone: modeSame,
		},
		cell.ModeTombstone: {
			cell.ModeTombstone: modeHigher,
		},
	}
	return rules[from][to]
}

// applyMode changes a lane's mode, epoch and move.
func (s *State) applyMode(f *ModeFact, a *Applied) Result {
	l := s.Lane(f.Lane)
	if l == nil {
		return Result{Err: ErrTenantUnknown}
	}

	// The mover repeats a step whose response it missed, and must get the original index.
	repeated := f.Mode == l.Mode && f.Epoch == l.Epoch && f.Move == l.Move
	if repeated {
		return Result{Duplicate: true, Index: l.opened}
	}
	if err := l.checkMode(f); err != nil {
		return Result{Err: err}
	}

	// The entry's earlier changes belong to the old mode, so they get their numbers first.
	s.flushChanges()
	s.touchLane(l)

	from := l.Mode
	wasSplit := l.Tenant.Split()
	s.setMode(l, f.Mode, f.Epoch, f.Move)
	if f.TimeSplit && !wasSplit {
		s.beginSplit(l.Tenant)
	}
	a.Lanes = append(a.Lanes, l.ID)

	if f.Mode == cell.ModeFenced {
		l.Fence = s.index // also if only the epoch has changed
	}
	if from != f.Mode {
		s.enterMode(l, from, f.Share)
	}
	return Result{Index: s.index}
}

// checkMode returns an error if the lane cannot make the transition that f requests. Orders travel
// over the network, so one may arrive long after its migration has moved on.
func (l *Lane) checkMode(f *ModeFact) error {
	sameEpoch := f.Epoch == l.Epoch
	sameMove := f.Move == l.Move
	if f.Epoch < l.Epoch || (sameEpoch && !sameMove) {
		return ErrMoveStale
	}

	rule := transition(l.Mode, f.Mode)
	if rule == modeNever {
		return l.cannot("become " + f.Mode.String())
	}
	if rule == modeHigher && sameEpoch {
		return l.cannot("become " + f.Mode.String() + " at its own epoch")
	}

	// Only a standby's own migration keeps it current. Any other may only discard it.
	keepsStandby := l.Mode == cell.ModeStandby && f.Mode != cell.ModeTombstone
	if keepsStandby && f.Move.Migration != l.Move.Migration {
		return ErrMoveStale
	}

	// A copy opens only for the attempt that made it, and only if no record is missing.
	opensCopy := l.Mode == cell.ModeStaged && f.Mode == cell.ModeOpen
	if opensCopy && !sameMove {
		return ErrMoveStale
	}
	if opensCopy && (l.Cursor.Seeded != SeededAll || l.wiping) {
		return l.cannot("open before all of it was copied")
	}
	return nil
}

// setMode changes the lane's mode in a time that is independent of its number of jobs. That
// matters because callers wait from the fence until the other cell opens the lane.
func (s *State) setMode(l *Lane, mode cell.Mode, epoch cell.Epoch, move cell.Move) {
	s.removeFromHeaps(l)

	s.ownMigration(l)
	l.Mode = mode
	l.Epoch = epoch
	l.Move = move
	l.opened = s.index

	s.endSplit(l.Tenant)
	if mode == cell.ModeTombstone {
		l.evictions = Evictions{} // a later tenant may have the same id
	}

	if l.isOpen() {
		s.addToHeaps(l)
	}
}

// addToHeaps counts an open lane, and adds it to the timer, expiry and eviction heaps.
func (s *State) addToHeaps(l *Lane) {
	s.totals.countOpen(l, 1)
	s.retention.place(l, true)
	s.retime(l)
	s.rekey(l, l.keepsTime())
	s.placeDueQueues(l, true)
}

// removeFromHeaps undoes addToHeaps, if the lane is open. Neither time nor eviction then changes
// the lane, so its copy in another cell can become exactly equal to it.
func (s *State) removeFromHeaps(l *Lane) {
	if !l.isOpen() {
		return
	}

	s.agenda.timers.Place(l, false)
	s.rekey(l, false)
	s.placeDueQueues(l, false)
	s.retention.place(l, false)
	s.totals.countOpen(l, -1)
}

// enterMode completes a transition from another mode to the lane's present one. share is the part
// of the tenant's credit that moves with the lane, in thousandths.
func (s *State) enterMode(l *Lane, from cell.Mode, share int32) {
	switch l.Mode {
	case cell.ModeOpen:
		s.openLane(l, from, share)

	case cell.ModeFenced:
		if l.tracker != nil {
			l.Change++ // forces one more export, which carries the tenant's account
		}
		s.queueTransfer(creditTransfer{lane: l, mode: l.Mode})

	case cell.ModeStandby:
		// The copy now flows the other way. This cell lacks only the new owner's later changes.
		l.Cursor = Cursor{Seeded: SeededAll, Change: l.Change}
		s.untrack(l)
		s.queueTransfer(creditTransfer{lane: l, mode: l.Mode, thousandths: share})

	case cell.ModeTombstone:
		l.Cursor = Cursor{}
		l.inherited = nil
		l.digest = nil
		s.untrack(l)

		// A standby has already given up its credit, and a staged lane never had any.
		if from == cell.ModeFenced {
			s.queueTransfer(creditTransfer{lane: l, mode: l.Mode, thousandths: share})
		}

	case cell.ModeStaged:
		panic("engine: a lane is staged by a mode")
	}
}

// openLane completes a transition from another mode to open.
func (s *State) openLane(l *Lane, from cell.Mode, share int32) {
	l.Fence = 0
	s.queueTransfer(creditTransfer{
		lane: l, mode: l.Mode, thousandths: share, inherited: l.inherited,
	})

	// After an abandoned handover, the lane continues as if it had never been fenced.
	if from == cell.ModeFenced {
		return
	}

	// The lane has arrived. These counts show the migration whether it works here.
	l.Submitted = 0
	l.Granted = 0

	// A rollback needs the changes from now on.
	if from == cell.ModeStaged {
		s.track(l, l.Move)
	}

	l.Cursor = Cursor{}
	l.inherited = nil
}

// queueTransfer saves a change of a tenant's credit until the entry's accounts have been applied.
func (s *State) queueTransfer(transfer creditTransfer) {
	s.applying.transfers = append(s.applying.transfers, transfer)
}
