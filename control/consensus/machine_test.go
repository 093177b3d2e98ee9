package consensus

import (
	"testing"

	"github.com/hashicorp/raft"
)

type emptyState struct{ StateMachine }

func (emptyState) Apply(uint64, []byte) any    { return nil }
func (emptyState) Snapshot() (Snapshot, error) { return struct{ Snapshot }{}, nil }

// A snapshot taken during a replay can hold a backlog whose outcomes follow in the log. Unless
// another is taken, a full disk stays full: it accepts no entry that would make one due.
func TestSnapshotDuringReplayIsNotTheLast(t *testing.T) {
	backlog, outcomes := &raft.Log{Data: make([]byte, 1000)}, &raft.Log{Data: []byte{1}}
	var s snapshotter
	s.init(Config{}, &snapshotStore{reserve: &reserve{}}, entryBytes(backlog)+entryBytes(outcomes))
	m := &machine{sm: emptyState{}, onApply: func(uint64, int64) {}}
	snapshot := func() {
		if _, err := m.Snapshot(); err != nil {
			t.Fatal(err)
		}
		s.base.Store(m.markedAt.Load())
	}
	m.Apply(backlog)
	snapshot()
	m.Apply(outcomes)
	if !s.untidy(m.applied.Load()) {
		t.Error("the outcomes count as covered by the snapshot before them")
	}
	snapshot()
	if s.untidy(m.applied.Load()) {
		t.Error("a snapshot of everything is followed by another")
	}
}
