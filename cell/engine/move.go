package engine

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Cursor is the progress of copying a lane to another cell. The zero value is the start.
type Cursor struct {
	// Seeded is the position of the initial walk over the lane's records, or [SeededAll] when it is
	// complete. The walk visits jobs in acceptance order, then keys that outlived their jobs. Every
	// record before the position has been copied or has changed since tracking began.
	Seeded uint64
	// Change is the last of the lane's changes that was copied.
	Change uint64
}

// SeededAll is Cursor.Seeded once every record was copied.
const SeededAll = 1<<64 - 1

// StageFact creates an empty lane for ImportFacts to fill. It creates the tenant if necessary, with
// its other lane as a tombstone. Repeating the fact is a duplicate.
//
// It is rejected with ErrLaneFilled while the lane holds another attempt's data, and with a
// *ModeError while the lane is in use here. It is rejected with ErrMoveStale below the lane's
// epoch, or at that epoch if the lane is open or the move is not a later one.
type StageFact struct {
	Lane   cell.Lane
	Policy tenancy.TenantPolicy // ignored if older than the cell's
	Move   cell.Move
	Epoch  cell.Epoch
}

// TrackFact starts or stops numbering the lane's changes for Export. It is rejected with a
// *ModeError unless the lane is open or fenced, and with ErrMoveStale if another move tracks the
// lane. Repeating the fact is a duplicate.
type TrackFact struct {
	Lane cell.Lane
	Move cell.Move
	Off  bool
}

// ModeFact changes a lane's mode; see transition in modes.go. Repeating the mode, epoch and move is
// a duplicate, whose result has the original index.
type ModeFact struct {
	Lane  cell.Lane
	Mode  cell.Mode
	Epoch cell.Epoch
	Move  cell.Move
	// Share is the part of the tenant's credit that moves with the lane, in thousandths. The
	// destination gains it and the source loses it.
	Share int32
	// TimeSplit records the time if the fact splits the tenant between two cells. The leader
	// always sets it: see replay.go.
	TimeSplit bool
}

// ImportFact applies the output of Export to a staged or standby lane. It is rejected with
// ErrCursor, and the lane's cursor in the result, unless that cursor equals Begin. It is rejected
// with a *cell.LimitError if the cell lacks capacity.
type ImportFact struct {
	Lane       cell.Lane
	Move       cell.Move
	Begin, End Cursor
	Records    []byte
	// Headroom lets the copy's finished jobs exceed the cell's limit on them; see restingBytesMax.
	// A migration always sets it: see replay.go.
	Headroom bool
}

// WipeFact removes up to Max records from a tombstone, or from a lane staged by the same or an
// earlier attempt of this migration. The result has the number left. A staged lane then rejects
// imports until it is staged again.
type WipeFact struct {
	Lane cell.Lane
	Move cell.Move
	Max  int
}

// ProveFact changes nothing. Its result, the log index, proves that the cell can commit.
type ProveFact struct {
	Tenant cell.TenantID
	Move   cell.Move
	Token  uint64
}

func (*StageFact) kind() factKind  { return kindStage }
func (*TrackFact) kind() factKind  { return kindTrack }
func (*ModeFact) kind() factKind   { return kindMode }
func (*ImportFact) kind() factKind { return kindImport }
func (*WipeFact) kind() factKind   { return kindWipe }
func (*ProveFact) kind() factKind  { return kindProve }
