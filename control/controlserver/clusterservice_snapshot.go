package controlserver

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// chunkBytes is the size of each message of a streamed snapshot.
	chunkBytes = 256 << 10
	// restoreTimeout limits the wait for each part of a restore's file, and then its installation.
	restoreTimeout = 10 * time.Minute
)

const reasonCorrupt = "CORRUPT"

// SaveSnapshot implements ClusterService. It streams the state of the control plane or of a cell's
// leader.
func (s clusterService) SaveSnapshot(
	ctx context.Context, req *pb.SaveSnapshotRequest,
	stream *connect.ServerStream[pb.SaveSnapshotResponse],
) error {
	w := newChunkWriter(func(data []byte) error {
		return stream.Send(&pb.SaveSnapshotResponse{Data: data})
	})
	if err := cmp.Or(s.saveLog(ctx, cell.ID(req.GetCell()), w), w.Flush()); err != nil {
		return s.fail(ctx, err)
	}
	return nil
}

// saveLog writes a snapshot of a cell, or of the control plane if id is empty.
func (s *Server) saveLog(ctx context.Context, id cell.ID, w io.Writer) error {
	switch local := s.cfg.SaveLocal; {
	case local != nil && id != "" && id != s.cfg.OnlyCell:
		return &state.NotFoundError{Kind: state.KindCell, ID: string(id)}
	case local != nil:
		return local(ctx, id, w)
	case id != "":
		return s.saveCell(ctx, id, w)
	case s.cfg.Group == nil:
		return errNoGroup
	default:
		return s.cfg.Group.Save(ctx, w)
	}
}

// saveCell relays a snapshot from the cell's leader. Only the caller's deadline limits it, because
// a cell's state may be large.
func (s *Server) saveCell(ctx context.Context, id cell.ID, w io.Writer) error {
	leader, err := s.replicaOfLeader(ctx, id)
	if err != nil {
		return err
	}

	saved, err := leader.Save(ctx, &pb.SaveRequest{})
	if err != nil {
		return cellError(id, err)
	}

	for saved.Receive() {
		if _, err := w.Write(saved.Msg().GetData()); err != nil {
			return errors.Join(err, saved.Close())
		}
	}
	return cellError(id, errors.Join(saved.Err(), saved.Close()))
}

// newChunkWriter returns a writer that sends its data in messages of at most chunkBytes.
func newChunkWriter(send ChunkSender) *bufio.Writer { return bufio.NewWriterSize(send, chunkBytes) }

// ChunkSender sends one message, and must not retain its data.
type ChunkSender func([]byte) error

// Write implements [io.Writer]. It splits data into messages far below the size limit.
func (send ChunkSender) Write(data []byte) (sent int, err error) {
	for chunk := range slices.Chunk(data, chunkBytes) {
		if err := send(chunk); err != nil {
			return sent, err
		}
		sent += len(chunk)
	}
	return sent, nil
}

// RestoreSnapshot implements ClusterService. The whole file is verified before anything changes.
// Afterward every epoch is raised and every cell is sent all policies. If the call does not return,
// it must be repeated, because the restored state is unsafe until every epoch is raised.
func (s clusterService) RestoreSnapshot(
	ctx context.Context, stream *connect.ClientStream[pb.RestoreSnapshotRequest],
) (_ *pb.RestoreSnapshotResponse, err error) {
	defer s.convertError(ctx, &err)
	a, err := s.restoreSnapshot(ctx, stream)
	if err != nil {
		return nil, err
	}
	a.Recovery = s.awaitRecovery(ctx)
	return a, nil
}

// restoreStream is the request stream of RestoreSnapshot.
type restoreStream interface {
	Receive() bool
	Msg() *pb.RestoreSnapshotRequest
	Err() error
}

func (s clusterService) restoreSnapshot(
	ctx context.Context, stream restoreStream,
) (*pb.RestoreSnapshotResponse, error) {
	lead, err := s.leading()
	if err != nil {
		return nil, err
	}
	if s.cfg.Group == nil {
		return nil, errNoGroup
	}
	if err := s.checkMinimumLevel(command.Restored{}); err != nil {
		return nil, err
	}

	// Proposals are blocked from the end of the upload until the epochs are raised, so that none is
	// based on the outgoing or half-restored state. They may continue during the upload.
	var held sync.Once
	file := &chunkReader{stream: stream, end: func() { held.Do(s.proposing.Lock) }}
	if err := file.first(); err != nil {
		return nil, err
	}
	defer s.proposing.Unlock()
	defer file.end()

	// Once the file has arrived, the restore finishes even if the operator disconnects.
	finish, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	file.watchdog = time.AfterFunc(restoreTimeout, func() { cancel(context.DeadlineExceeded) })
	defer file.watchdog.Stop()

	wasOnHold := s.machine.View().OnHold()
	info, err := s.cfg.Group.Restore(finish, file)
	if err != nil && !errors.Is(err, consensus.ErrUnknown) {
		return nil, err
	}

	// Epochs are raised even if the outcome is unknown, because raising them is harmless.
	_, raised := s.proposeLocked(finish, command.Audited{
		Actor:   s.actor(ctx),
		Command: command.Restored{Time: s.instant(), HoldBackups: !file.resume && s.checkHolds() == nil},
	})
	if raised == nil && file.resume {
		raised = s.resumeRestored(finish, s.actor(ctx), wasOnHold)
	}
	if err := errors.Join(err, raised); err != nil {
		return nil, fmt.Errorf("%w: the state may have been restored without raising its epochs: "+
			"restore again: %w", consensus.ErrUnknown, err)
	}

	lead.resendAll()
	v := s.machine.View()
	cluster, _ := v.Cluster()
	var kept state.Kept
	if k := s.machine.kept.Load(); k != nil {
		kept = *k
	}

	s.cfg.Log.WarnContext(ctx, "the control plane was restored from a snapshot",
		"saved", info.Saved, "restores", cluster.Restores,
		"keys_kept_revoked", kept.Revoked, "admin_keys_kept", kept.Admins, "keys_of_unknown_state", kept.Unknown)
	return &pb.RestoreSnapshotResponse{
		SavedTime: wire.Time(cell.InstantOf(info.Saved)), Index: info.Index, Restores: cluster.Restores,
		KeysKeptRevoked: int64(kept.Revoked), AdminKeysKept: int64(kept.Admins), KeysUnknown: int64(kept.Unknown),
	}, nil
}

// chunkReader reads a restoreStream as a file.
type chunkReader struct {
	stream restoreStream
	rest   []byte
	resume bool   // from the first chunk
	end    func() // called after the last chunk
	// watchdog is restarted by each chunk after the first.
	watchdog *time.Timer
}

// first reads the first chunk, which must not name a cell.
func (r *chunkReader) first() error {
	if !r.stream.Receive() {
		if err := r.stream.Err(); err != nil {
			return err
		}
		return cell.Invalidf("data", "send the file that SaveSnapshot returned", "is empty")
	}

	if m := r.stream.Msg(); m.GetCell() != "" {
		return cell.Invalidf("cell",
			"leave it out: this call restores only the control plane, "+
				"and RestoreService restores a cell", "names the cell %.140q", m.GetCell())
	}

	r.rest, r.resume = r.stream.Msg().GetData(), r.stream.Msg().GetResume()
	return nil
}

// Read implements [io.Reader].
func (r *chunkReader) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		if !r.stream.Receive() {
			if err := r.stream.Err(); err != nil {
				return 0, err
			}
			r.end()
			return 0, io.EOF
		}
		r.rest = r.stream.Msg().GetData()
		r.watchdog.Reset(restoreTimeout)
	}

	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
