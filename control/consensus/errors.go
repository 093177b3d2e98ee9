package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

var (
	// ErrNotApplied is returned when a proposal was definitely not applied and never will be.
	ErrNotApplied = errors.New("not applied")

	// ErrUnknown is returned when a proposal may or may not be applied, now or after a restart.
	// Trying again is safe only for commands that the state machine recognises as repeated.
	ErrUnknown = errors.New("outcome unknown")

	// ErrNotLeader is returned, together with ErrNotApplied, when this replica does not lead the
	// group.
	ErrNotLeader = errors.New("not the leader")

	// ErrClosed is returned, together with ErrNotApplied, when the group is closing or closed.
	ErrClosed = errors.New("group is closed")

	// ErrTooLarge is returned, together with ErrNotApplied, when a proposal exceeds
	// Config.EntryBytesMax.
	ErrTooLarge = errors.New("entry too large")

	// ErrCorrupt is returned when the directory has unexpected or missing data. Nothing is changed
	// or deleted. Restore the directory from a copy, or start the replica in an empty one.
	ErrCorrupt = errors.New("data is corrupt")

	// ErrDiverged is passed to Config.OnFatal when the log's hash shows that this replica is wrong.
	// Open then returns it, together with ErrCorrupt.
	ErrDiverged = errors.New("this replica has applied other entries than the majority of its group")

	// ErrLocked is returned when another process has the directory open.
	ErrLocked = errors.New("directory is in use by another process")

	// ErrForeign is returned when the directory belongs to a replica of another ID, or to a group
	// that the configured ID is no member of.
	ErrForeign = errors.New("directory belongs to another replica")

	// ErrStore is wrapped by the error that Config.OnFatal receives when the log or the vote store
	// fails or hangs.
	ErrStore = errors.New("store failed")

	// ErrGone is returned, together with ErrStore, when the group's directory was deleted, replaced
	// or unmounted while open, so that a restart would not find later writes.
	ErrGone = errors.New("the state directory is gone (deleted, replaced or unmounted)")

	// ErrWriteDeadline is returned, together with ErrStore, when a write outlasted
	// Config.WriteDeadline, or the longer deadline of a sole voter.
	ErrWriteDeadline = errors.New("write deadline exceeded")

	// ErrQuorum is returned, together with ErrNotApplied, when a group would be left with too few
	// voters.
	ErrQuorum = errors.New("too few voters")

	// ErrAddressTaken is returned, together with ErrNotApplied, when a member of another ID has the
	// address already.
	ErrAddressTaken = errors.New("address belongs to another member")

	// ErrSuccessor is returned by Transfer, together with ErrNotApplied, when the replica that is
	// named cannot lead now. The text says why.
	ErrSuccessor = errors.New("it cannot become the leader now")

	// ErrRestoring is returned, together with ErrNotApplied, while a Restore replaces the state.
	ErrRestoring = errors.New("the state is being restored")

	// ErrNothingNew is returned by SnapshotNow when nothing was applied since the group was
	// created.
	ErrNothingNew = errors.New("nothing to snapshot")
)

// proposalError maps Raft's error for a proposal to ErrNotApplied or ErrUnknown. No other code
// interprets Raft's errors. Doubtful cases are unknown, because a wrong "not applied" loses or
// duplicates work while a wrong "unknown" only costs a retry.
//
// ErrRaftShutdown is unknown. Raft returns it both for entries that were never enqueued and for
// committed entries that will be applied after a restart.
//
// ErrAbortedByRestore is unknown too. The entry is in the log, perhaps on other replicas as well,
// before the snapshot that supersedes it is written. If this replica dies in between, the entry can
// still commit.
func proposalError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrUnknown), errors.Is(err, ErrNotApplied): // already classified
		return err
	case errors.Is(err, raft.ErrNotLeader):
		return fmt.Errorf("%w: %w", ErrNotApplied, ErrNotLeader)
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w: %w", ErrNotApplied, errTransferring)
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: the log did not accept the entry in time", ErrNotApplied)
	case errors.Is(err, raft.ErrAbortedByRestore):
		return fmt.Errorf("%w: a restore replaced the state while the entry was in flight", ErrUnknown)
	case errors.Is(err, raft.ErrLeadershipLost):
		return fmt.Errorf("%w: leadership was lost while the entry was being committed", ErrUnknown)
	case errors.Is(err, raft.ErrRaftShutdown):
		return fmt.Errorf("%w: the group was closed while the entry was in flight", ErrUnknown)
	default:
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	}
}
