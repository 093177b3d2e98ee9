package bench

import (
	"io"

	"github.com/fairlead/fairlead/control/consensus"
)

// noopMachine is a no-op state machine.
type noopMachine struct{}

var _ consensus.StateMachine = noopMachine{}

// Apply implements consensus.StateMachine.
func (noopMachine) Apply(uint64, []byte) any { return nil }

// Snapshot implements consensus.StateMachine.
func (noopMachine) Snapshot() (consensus.Snapshot, error) { return noopMachine{}, nil }

// Restore implements consensus.StateMachine.
func (noopMachine) Restore(io.Reader) error { return nil }

// WriteTo implements consensus.Snapshot.
func (noopMachine) WriteTo(io.Writer) (int64, error) { return 0, nil }

// Release implements consensus.Snapshot.
func (noopMachine) Release() {}
