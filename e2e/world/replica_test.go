package world

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"

	"github.com/fairlead/fairlead/control/consensus"
)

// stateMachine is the state of a cell or of the control plane.
type stateMachine interface {
	consensus.StateMachine
	hash() [32]byte
}

// logReplica is a state machine with its own copy of the log, from which a cell reads large
// payloads back. It drops entries as early as consensus.Borrower allows.
type logReplica struct {
	machine stateMachine
	applied uint64
	entries sync.Map // from index to io.ReaderAt
}

func newLogReplica(n *node, machine stateMachine) *logReplica {
	r := &logReplica{machine: machine}
	if b, ok := machine.(consensus.Borrower); ok {
		b.UseLog(r.openEntry, func(err error) {
			n.world.fail("a replica can read its payloads", "%s: %v", n.peer.Name, err)
		})
	}
	return r
}

func (r *logReplica) openEntry(index uint64) (io.ReaderAt, error) {
	stored, _ := r.entries.Load(index)
	if entry, ok := stored.(io.ReaderAt); ok {
		return entry, nil
	}
	return nil, fmt.Errorf("entry %d was compacted", index)
}

func (r *logReplica) apply(data []byte) any {
	r.applied++
	r.entries.Store(r.applied, bytes.NewReader(data))
	return r.machine.Apply(r.applied, bytes.Clone(data))
}

// catchUpLocked applies the entries that r lacks. If some have been compacted, it installs the
// snapshot first.
func (r *logReplica) catchUpLocked(d *disk) error {
	compacted := d.index.Load() - uint64(len(d.entries))
	if r.applied < compacted {
		if err := r.install(d.snapshot); err != nil {
			return err
		}
		r.applied = compacted
	}
	for _, data := range d.entries[r.applied-compacted:] {
		r.apply(data)
	}
	return nil
}

func (r *logReplica) install(snapshot []byte) error {
	defer r.entries.Clear()
	if b, ok := r.machine.(consensus.Borrower); ok {
		return b.RestoreFile(bytes.NewReader(snapshot), &snapshotFile{data: snapshot})
	}
	return r.machine.Restore(bytes.NewReader(snapshot))
}

// takeSnapshot returns a snapshot, and drops the replica's entries.
func (r *logReplica) takeSnapshot() ([]byte, error) {
	snapshot, err := r.machine.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snapshot.Release()
	var state bytes.Buffer
	if _, err := snapshot.WriteTo(&state); err != nil {
		return nil, err
	}
	if b, ok := snapshot.(consensus.BorrowerSnapshot); ok {
		b.Committed(&snapshotFile{data: state.Bytes()})
	}
	r.entries.Clear()
	return state.Bytes(), nil
}

// snapshotFile implements consensus.File.
type snapshotFile struct {
	data   []byte
	closed atomic.Bool
}

func (f *snapshotFile) ReadAt(into []byte, offset int64) (int, error) {
	if f.closed.Load() {
		return 0, os.ErrClosed
	}
	return bytes.NewReader(f.data).ReadAt(into, offset)
}

func (f *snapshotFile) Close() error {
	f.closed.Store(true)
	return nil
}
