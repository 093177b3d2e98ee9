package agent

import (
	"context"
	"errors"
	"testing"

	"github.com/fairlead/fairlead/control/consensus"
)

func TestControlLogDoesNotProposeACancelledRequest(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	// The log has no Raft group, so a proposal would panic.
	_, err := controlLog{&replicatedLog{}}.Propose(ctx, []byte("command"))
	if !errors.Is(err, consensus.ErrNotApplied) || !errors.Is(err, context.Canceled) {
		t.Errorf("Propose returned %v, want a cancellation that was not applied", err)
	}
}
