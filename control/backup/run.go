package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/internal/sleep"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// stallMax ends a backup that makes no progress. A large cell sends nothing while it
	// writes its snapshot.
	stallMax = 20 * time.Minute
	// saveAttempts is how often a cell is asked for its snapshot, and retryDelay the pause
	// in between. Together they outlast an election.
	saveAttempts = 3
	retryDelay   = 2 * time.Second
	// savedHeadBytes is enough for the header of a saved state.
	savedHeadBytes = 4 << 10
)

var errStalled = fmt.Errorf("the backup made no progress for %v", stallMax)

// Progress receives each part of a backup's file as it is written. An error ends the backup.
type Progress func(id, file string, offset int64, data []byte) error

// run takes one backup.
type run struct {
	scheduler *Scheduler
	// store stores a file, replacing any earlier one with that name.
	store    func(ctx context.Context, id, name string, write func(io.Writer) error) error
	progress Progress
	manifest *pb.Backup

	watchdog *time.Timer
	// resume is when the rate limit allows the next write.
	resume time.Time
}

// Download takes a backup without storing it, so the files' data goes only to progress.
func (x *Scheduler) Download(ctx context.Context, progress Progress) (*pb.Backup, error) {
	r := &run{scheduler: x, progress: progress, manifest: &pb.Backup{}}
	r.store = func(_ context.Context, _, _ string, write func(io.Writer) error) error {
		return write(io.Discard)
	}
	return r.manifest, r.take(ctx)
}

// take waits for any running backup, writes the files and fills in the manifest. The control plane
// is saved last, so that it knows every tenant, setting and data key that the cells' snapshots
// have.
func (x *run) take(ctx context.Context) error {
	s, m := x.scheduler, x.manifest
	if s.busy.Acquire(ctx, 1) != nil {
		return context.Cause(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// A caller that stops reading its download blocks this function, but not the next backup.
	context.AfterFunc(ctx, func() { s.busy.Release(1) })
	if s.source.View().Recovery().Active {
		return state.ErrRecovering
	}
	h, now := s.history(), s.source.Now()
	m.Id, m.StartTime = NewID(h.Cluster, now), timestamppb.New(now)
	m.ClusterId, m.SingleServer = h.Cluster, s.source.SingleServer
	m.ClusterCreateTime, m.RestoreTime = wire.Time(h.Created), wire.Time(h.Restored)
	x.watchdog = time.AfterFunc(stallMax, func() { cancel(errStalled) })
	defer x.watchdog.Stop()
	err := x.saveCells(ctx)
	if err == nil {
		_, err = x.saveLog(ctx, ControlFile, "")
	}
	if err == nil && s.cfg.Files != nil {
		err = x.saveFiles(ctx)
	}
	x.manifest.FinishTime = timestamppb.New(s.source.Now())
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return cause
	}
	return err
}

// saveCells saves every cell, and notes a gap for each that it cannot save. A cell that gains a
// tenant meanwhile is saved again, because the tenant's old cell may have been saved without it.
func (x *run) saveCells(ctx context.Context) error {
	s := x.scheduler
	savedAt, gaps := map[cell.ID]state.View{}, map[cell.ID]string{}
	for attempt := 0; ; attempt++ {
		began, failed := s.source.View(), false
		todo := slices.DeleteFunc(slices.Collect(began.Cells("")), func(c state.Cell) bool {
			at, saved := savedAt[c.ID]
			if saved && gainedTenant(at, began, c.ID) {
				saved, gaps[c.ID] = false, "a tenant migrated to it after it was saved"
			}
			if !c.Serves() && c.Tenants > 0 {
				gaps[c.ID] = "it is " + c.Phase.String()
			}
			return saved || !c.Serves()
		})
		if len(todo) == 0 || attempt == saveAttempts {
			break
		}
		for _, c := range todo {
			view := s.source.View()
			f, err := x.saveLog(ctx, CellFile(string(c.ID)), c.ID)
			if source, ok := errors.AsType[sourceError](err); ok && ctx.Err() == nil {
				gaps[c.ID], failed = source.Error(), true
				delete(savedAt, c.ID)
				continue
			} else if err != nil {
				return err
			}
			f.Cell, f.CellCreateTime, savedAt[c.ID] = string(c.ID), wire.Time(c.Created), view
			delete(gaps, c.ID)
			if awaitsBackup(view, c.ID) {
				gaps[c.ID] = "some of its tenants have not been restored yet"
			}
		}
		if failed && attempt+1 < saveAttempts && sleep.For(ctx, retryDelay) != nil {
			return context.Cause(ctx)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(gaps)) {
		gap := &pb.BackupGap{Cell: string(id), Reason: gaps[id]}
		x.manifest.Gaps = append(x.manifest.Gaps, gap)
	}
	return nil
}

// gainedTenant reports whether a lane has moved from another cell to this one.
func gainedTenant(before, now state.View, id cell.ID) bool {
	for a := range now.AssignmentsIn(id, "") {
		if was, ok := before.AssignmentOf(a.Lane); ok && was.Cell != id {
			return true
		}
	}
	return false
}

func awaitsBackup(v state.View, id cell.ID) bool {
	for h := range v.Holds("") {
		if h.Reason == command.HoldStranded && v.Homes(h.Tenant)[0].Cell == id {
			return true
		}
	}
	return false
}

// saveLog saves a cell, or the control plane if id is empty.
func (x *run) saveLog(ctx context.Context, name string, id cell.ID) (*pb.BackupFile, error) {
	var info consensus.SavedInfo
	f, err := x.put(ctx, name, func(w *fileWriter) (err error) {
		if err = x.scheduler.source.SaveLog(ctx, id, w); err == nil {
			info, err = consensus.ReadSavedInfo(bytes.NewReader(w.head))
		}
		if err != nil && !w.failed {
			return sourceError{err}
		}
		return err
	})
	if err == nil {
		f.LogIndex, f.LogTerm = info.Index, info.Term
	}
	return f, err
}

// sourceError is a failure to get a snapshot, as opposed to storing it.
type sourceError struct{ error }

func (e sourceError) Unwrap() error { return e.error }

func (x *run) saveFiles(ctx context.Context) error {
	files, err := x.scheduler.cfg.Files()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err == nil {
			_, err = x.put(ctx, name, func(w *fileWriter) error {
				_, err := w.Write(files[name])
				return err
			})
		}
	}
	return err
}

// put stores a file and lists it in the manifest.
func (x *run) put(
	ctx context.Context, name string, write func(*fileWriter) error,
) (*pb.BackupFile, error) {
	m := x.manifest
	m.Files = slices.DeleteFunc(m.GetFiles(), func(f *pb.BackupFile) bool {
		return f.GetName() == name
	})
	x.watchdog.Reset(stallMax)
	w := &fileWriter{sum: sha256.New()}
	err := x.store(ctx, m.GetId(), name, func(to io.Writer) error {
		w.send = func(data []byte) error {
			if _, err := to.Write(data); err != nil {
				return err
			}
			err := x.progress(m.GetId(), name, w.written, data)
			return errors.Join(err, x.throttle(ctx, len(data)))
		}
		return write(w)
	})
	if err != nil {
		return nil, err
	}
	f := &pb.BackupFile{Name: name, Bytes: w.written, Sha256: hex.EncodeToString(w.sum.Sum(nil))}
	m.Files = append(m.Files, f)
	return f, nil
}

// throttle waits until the rate limit allows the next write.
func (x *run) throttle(ctx context.Context, written int) error {
	x.watchdog.Reset(stallMax)
	rate := x.scheduler.cfg.BytesPerSecond
	if rate <= 0 {
		return nil
	}
	// A little credit makes up for timers that fire late, but allows no long burst.
	if earliest := time.Now().Add(-10 * time.Millisecond); x.resume.Before(earliest) {
		x.resume = earliest
	}
	x.resume = x.resume.Add(time.Duration(written) * time.Second / time.Duration(rate))
	return sleep.For(ctx, time.Until(x.resume))
}

// fileWriter measures a file of a backup while it is sent.
type fileWriter struct {
	send    func([]byte) error
	sum     hash.Hash
	head    []byte
	written int64
	failed  bool
}

// Write implements [io.Writer].
func (w *fileWriter) Write(data []byte) (int, error) {
	if err := w.send(data); err != nil {
		w.failed = true
		return 0, err
	}
	w.head = append(w.head, data[:min(len(data), savedHeadBytes-len(w.head))]...)
	w.written += int64(len(data))
	return w.sum.Write(data)
}
