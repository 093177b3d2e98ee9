package replica

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
)

// Apply applies one log entry. It panics on an entry that this release does not understand, because
// skipping it would make this replica diverge from the others.
//
// An entry that is not in flight belongs to another leader, or was applied after this leader had
// given up on it. Either way the leader's knowledge is outdated, so the replica fails every call
// and serves none until it is told to lead again.
func (r *Replica) Apply(index uint64, data []byte) any {
	entry, before, err := r.decode(data)
	if err != nil {
		panic(fmt.Sprintf("cellserver: entry %d: %v", index, err))
	}
	own := before >= 0
	r.mu.Lock()
	r.beforeApply(entry, own)
	a := &r.applied
	*a = Applied{Applied: r.cfg.Recorder.Apply(r.state, index, entry), Entry: entry, Own: own}
	a.Erased = r.erasedBy(entry, &a.Applied)
	r.afterApply(a)
	done := r.notifyLeader(a, before)
	changes, erased := r.modeChanges(a.Lanes), a.Erased
	for _, id := range erased {
		if m := r.view().Measures(); m != nil {
			m.Forget(id)
		}
	}
	*a = Applied{}
	r.mu.Unlock()

	for _, id := range erased {
		r.Forget(id)
	}
	finish(done)
	r.afterUnlock()
	for _, l := range changes {
		r.cfg.Logger.Info("lane mode changed", "lane", l.id.String(), "mode", l.mode.String(),
			"epoch", uint64(l.epoch), "migration", string(l.move.Migration),
			"attempt", l.move.Attempt, "index", index)
	}
	return nil
}

// notifyLeader passes an applied entry to the leader and returns the calls that it completes.
// before is the number of this leader's earlier entries that were never applied.
func (r *Replica) notifyLeader(a *Applied, before int) []*leader.Call {
	switch {
	case r.lead == nil:
	case a.Own && (before > 0 || r.stale != nil):
		r.stale = errUnconfirmed // the entry was sealed behind one that failed
	case a.Own && r.lead.InFlight():
		done, err := r.lead.Applied(r.syncLeaderClock(), a.Applied)
		if err != nil {
			r.cfg.Logger.Error("state machine rejected the leader's entry; rebuilding the "+
				"scheduler", "error", err)
			r.stale = errEntryRejected // err concerns one fact and must not be returned to other calls
		}
		return done
	default:
		return r.loseLeadership()
	}
	return nil
}

func (r *Replica) modeChanges(lanes []cell.Lane) []modeChange {
	var all []modeChange
	for _, id := range lanes {
		l := r.state.Lane(id)
		all = append(all, modeChange{id: id, mode: l.Mode, epoch: l.Epoch, move: l.Move})
	}
	return all
}

// modeChange describes a lane after its mode has changed, for logging outside the lock.
type modeChange struct {
	id    cell.Lane
	mode  cell.Mode
	epoch cell.Epoch
	move  cell.Move
}

// Restore replaces the state with a snapshot. A replica that leads loses its leadership, as it does
// on another leader's entry.
func (r *Replica) Restore(snapshot io.Reader) error {
	state, err := engine.RestoreParallel(r.cfg.Leader.Limits, snapshot, runParallel)
	if err != nil {
		return err
	}
	r.cfg.Recorder.Restore(state)
	var installs []func()
	for _, h := range r.hooks {
		if h.Restoring != nil {
			installs = append(installs, h.Restoring(state))
		}
	}
	r.mu.Lock()
	r.state = state
	for _, install := range installs {
		install()
	}
	var done []*leader.Call
	if r.lead != nil {
		done = r.loseLeadership()
	}
	r.mu.Unlock()
	finish(done)
	return nil
}

// CheckSnapshot returns the error that Restore would return for a snapshot. It changes nothing.
func (r *Replica) CheckSnapshot(snapshot io.Reader) error {
	_, err := engine.RestoreParallel(r.cfg.Leader.Limits, snapshot, runParallel)
	return err
}

// Snapshot marks the current state, so that it can be written while Apply continues.
func (r *Replica) Snapshot() (*Snapshot, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	walk, err := r.state.BeginSnapshot()
	if err != nil {
		return nil, err
	}
	return &Snapshot{replica: r, walk: walk}, nil
}

// Snapshot is a marked state. It ends with WriteTo or Release.
type Snapshot struct {
	replica *Replica
	walk    *engine.Snapshot
}

// WriteTo writes the state as it was when it was marked. It holds the cell's lock in short steps.
func (n *Snapshot) WriteTo(w io.Writer) (int64, error) {
	n.replica.cfg.Recorder.Sync() // the entries before a snapshot are not replayed again
	var written int64
	var buf []byte
	for {
		n.replica.mu.Lock()
		piece, err := n.walk.Next(buf[:0])
		n.replica.mu.Unlock()
		buf = piece
		m, writeErr := w.Write(piece)
		written += int64(m)
		switch {
		case writeErr != nil:
			return written, writeErr
		case errors.Is(err, io.EOF):
			return written, nil
		case err != nil:
			return written, err
		}
	}
}

// Release ends the snapshot, whether or not it was written.
func (n *Snapshot) Release() {
	n.replica.mu.Lock()
	defer n.replica.mu.Unlock()
	n.walk.Close()
}

// runParallel runs tasks concurrently and waits for them.
func runParallel(tasks ...func()) {
	var all sync.WaitGroup
	for _, task := range tasks {
		all.Go(task)
	}
	all.Wait()
}

// erasedBy returns the tenants whose statistics an entry makes obsolete. Calls in flight may still
// be counted after a tenant is closed, so its statistics are cleared again when the wipe ends and
// when a successor opens. The caller holds mu.
func (r *Replica) erasedBy(entry *engine.Entry, a *engine.Applied) (ids []cell.TenantID) {
	for _, id := range a.Lanes {
		l := r.state.Lane(id)
		if reopened := l.Mode == cell.ModeOpen && l.Move == (cell.Move{}); l.Erased() || reopened {
			ids = append(ids, id.Tenant)
		}
	}
	for i, f := range entry.Facts {
		if f, ok := f.(*engine.WipeFact); ok && a.Results[i].Err == nil && a.Results[i].Left == 0 &&
			r.state.Lane(f.Lane).Erased() {
			ids = append(ids, f.Lane.Tenant)
		}
	}
	return slices.Compact(ids)
}
