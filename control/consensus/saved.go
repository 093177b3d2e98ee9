package consensus

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
)

const (
	savedMagic  = "FLSAVE01"
	restoreName = "restore" + tmpSuffix
	amendName   = "amend" + tmpSuffix
)

// SavedInfo is the metadata of a saved state.
type SavedInfo struct {
	Index uint64    // the last entry included
	Term  uint64    // the term of that entry
	Size  int64     // bytes of state
	Saved time.Time // by the saving replica's clock
}

// SnapshotChecker is optionally implemented by a [StateMachine]. Restore calls it before replacing
// anything, because a state that fails during the replacement leaves the group with no usable
// state.
type SnapshotChecker interface {
	// CheckSnapshot reads the output of Snapshot.WriteTo and returns the error that Restore would.
	// It has no side effects and may be called at any time.
	CheckSnapshot(r io.Reader) error
}

// SnapshotAmender is optionally implemented by a [StateMachine] whose current state has changes
// that a restore must not undo.
type SnapshotAmender interface {
	// AmendSnapshot reads a saved state and writes the state to restore instead. All proposals have
	// been applied, so the current state does not change during the call.
	AmendSnapshot(w io.Writer, r io.Reader) error
}

// Save takes a snapshot and writes a header, the state and a SHA-256 of both to w. It omits the
// membership so that another group can restore it. Any replica can save. The snapshot has
// everything that this replica has applied, which on a leader includes every acknowledged proposal.
// Save returns ErrNothingNew if nothing was ever applied.
func (g *Group) Save(ctx context.Context, w io.Writer) error {
	if err := g.SnapshotNow(ctx); err != nil {
		return err
	}

	listed, err := g.files.snapshots.List()
	if err != nil {
		return err
	}
	if len(listed) == 0 {
		return ErrNothingNew
	}

	meta, snapshot, err := g.files.snapshots.Open(listed[0].ID)
	if err != nil {
		return err
	}

	omitted, state, err := readHash(snapshot) // the hash belongs to this group's log
	if err == nil {
		err = WriteSaved(w, SavedInfo{
			Index: meta.Index, Term: meta.Term, Size: meta.Size - int64(len(omitted.encode())),
			Saved: time.Now().UTC(),
		}, contextReader{ctx, state})
	}
	return errors.Join(err, snapshot.Close())
}

// WriteSaved writes a state in the format of [Group.Save].
func WriteSaved(w io.Writer, info SavedInfo, state io.Reader) error {
	header, err := json.Marshal(info)
	if err != nil {
		return err
	}

	sum := sha256.New()
	both := io.MultiWriter(w, sum)
	if _, err := both.Write(appendFramed(nil, savedMagic, header)); err != nil {
		return err
	}

	n, err := io.Copy(both, state)
	if err != nil {
		return err
	}
	if n != info.Size {
		return fmt.Errorf("%w: %d bytes of state, the snapshot said %d", ErrCorrupt, n, info.Size)
	}

	_, err = w.Write(sum.Sum(nil))
	return err
}

// contextReader fails reads once its context is done.
type contextReader struct {
	ctx  context.Context //nolint:containedctx // a reader has no other way to hear of it
	from io.Reader
}

// Read implements io.Reader.
func (r contextReader) Read(to []byte) (int, error) {
	if err := context.Cause(r.ctx); err != nil {
		return 0, err
	}
	return r.from.Read(to)
}

// ReadSaved verifies the output of Save and writes the state in it to w. It returns ErrCorrupt for
// wrong, missing or extra bytes, in which case w may have received part of the state.
func ReadSaved(w io.Writer, r io.Reader) (SavedInfo, error) {
	sum := sha256.New()
	info, err := ReadSavedInfo(io.TeeReader(r, sum))
	if err != nil {
		return SavedInfo{}, err
	}
	if _, err := io.CopyN(io.MultiWriter(w, sum), r, info.Size); err != nil {
		return SavedInfo{}, savedError(err)
	}
	return info, checkSum(r, sum)
}

// ReadSavedInfo reads only the header of the output of Save.
func ReadSavedInfo(r io.Reader) (SavedInfo, error) {
	header, err := readFramed(r, savedMagic)
	if err != nil {
		return SavedInfo{}, savedError(err)
	}
	var info SavedInfo
	if err := json.Unmarshal(header, &info); err != nil || info.Size < 0 {
		return SavedInfo{}, fmt.Errorf("%w: the header of the saved state: %w", ErrCorrupt, err)
	}
	return info, nil
}

// StateIn returns the state within a file of size bytes that [ReadSaved] has verified.
func (i SavedInfo) StateIn(file io.ReaderAt, size int64) *io.SectionReader {
	return io.NewSectionReader(file, size-sha256.Size-i.Size, i.Size)
}

// savedError distinguishes a truncated or invalid saved state from an I/O error.
func savedError(err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return classify(fmt.Errorf("the saved state: %w", err))
}

// checkSum reads and verifies the trailing checksum.
func checkSum(r io.Reader, sum hash.Hash) error {
	trailer := make([]byte, sha256.Size+1)
	switch n, err := io.ReadFull(r, trailer); {
	case n > sha256.Size:
		return fmt.Errorf("%w: the saved state has data after its end", ErrCorrupt)
	case !errors.Is(err, io.ErrUnexpectedEOF) || n < sha256.Size:
		return savedError(fmt.Errorf("its checksum: %w", err))
	case string(trailer[:n]) != string(sum.Sum(nil)):
		return fmt.Errorf("%w: the saved state does not match its checksum", ErrCorrupt)
	}
	return nil
}

// Restore replaces the whole group's state with the output of Save, and returns once a majority has
// it. It first copies the input to a file in the group's directory and verifies it, also with the
// state machine if that is a SnapshotChecker. It then waits for proposals in flight and rejects new
// ones with ErrRestoring. Readiness (see Lead) ends, and resumes with the new state. Log indexes
// continue after all earlier ones.
//
// It returns ErrNotLeader on a follower. ErrCorrupt means that nothing was replaced. An error that
// wraps ErrUnknown means that the state may be replaced, now or later. Canceling ctx does not stop
// a replacement that has begun.
func (g *Group) Restore(ctx context.Context, r io.Reader) (SavedInfo, error) {
	if _, err := g.membership(); err != nil {
		return SavedInfo{}, err
	}

	release, err := g.lockChanges(ctx)
	if err != nil {
		return SavedInfo{}, err
	}

	spool, info, err := g.spool(ctx, r)
	if err != nil {
		release()
		return SavedInfo{}, fmt.Errorf("%w: %w", ErrNotApplied, err)
	}

	clean := func() {
		_ = spool.Close()
		_ = os.Remove(spool.Name())
		release()
	}
	return info, g.await(ctx, func() error { return g.replace(spool, info) }, clean)
}

// spool copies the state to a file, verifies it, and returns the rewound file.
func (g *Group) spool(ctx context.Context, r io.Reader) (*os.File, SavedInfo, error) {
	file, err := os.OpenFile(filepath.Join(g.cfg.Dir, restoreName), os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return nil, SavedInfo{}, err
	}
	info, err := g.checkSaved(file, contextReader{ctx, r})
	if err != nil {
		return nil, SavedInfo{}, errors.Join(err, file.Close(), os.Remove(file.Name()))
	}
	return file, info, nil
}

func (g *Group) checkSaved(file *os.File, r io.Reader) (SavedInfo, error) {
	info, err := ReadSaved(file, r)
	if err != nil {
		return SavedInfo{}, err
	}

	if checker, ok := g.machine.sm.(SnapshotChecker); ok {
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return SavedInfo{}, err
		}
		if err := checker.CheckSnapshot(file); err != nil {
			return SavedInfo{}, savedError(err)
		}
	}

	_, err = file.Seek(0, io.SeekStart)
	return info, err
}

// replace hands the saved state to Raft.
func (g *Group) replace(saved *os.File, info SavedInfo) error {
	g.proposals.hold(ErrRestoring)
	g.leading.end()
	defer g.leading.again() // runs after proposals resume
	defer g.proposals.resume()

	state, size, err := g.amend(saved, info.Size)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotApplied, err)
	}
	defer func() {
		_ = state.Close() // it was only read
		_ = os.Remove(state.Name())
	}()

	before := g.machine.restores.Load()
	err = g.raft.Restore(&raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, Index: info.Index, Term: info.Term, Size: size,
	}, state, 0)

	// Raft replaces this replica's state first, then commits an entry to confirm that a majority
	// has it. The error may come from either step, so "not the leader" can mean that the state is
	// already replaced here and may soon be everywhere.
	if err != nil && g.machine.restores.Load() != before {
		return fmt.Errorf("%w: the state was replaced here, and no majority has confirmed it: %w", ErrUnknown, err)
	}
	return err
}

// amend returns the saved state as amended by the state machine, and its size.
func (g *Group) amend(saved *os.File, size int64) (*os.File, int64, error) {
	amender, ok := g.machine.sm.(SnapshotAmender)
	if !ok {
		return saved, size, nil
	}

	file, err := os.OpenFile(filepath.Join(g.cfg.Dir, amendName), os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return nil, 0, err
	}
	if err = amender.AmendSnapshot(file, saved); err == nil {
		size, err = file.Seek(0, io.SeekCurrent)
	}
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, 0, errors.Join(err, file.Close(), os.Remove(file.Name()))
	}
	return file, size, nil
}
