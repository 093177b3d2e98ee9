package controlserver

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
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/state"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// backupStallMax ends a backup that makes no progress. A large cell sends nothing while it
	// writes its snapshot.
	backupStallMax = 5 * time.Minute
	// backupAttempts is how often a cell is asked for its snapshot, and backupRetryDelay the pause
	// in between. Together they outlast an election.
	backupAttempts   = 3
	backupRetryDelay = 2 * time.Second
	// savedHeadBytes is enough for the header of a saved state.
	savedHeadBytes = 4 << 10
)

var errBackupStalled = fmt.Errorf("the backup made no progress for %v", backupStallMax)

// backupSink stores a file of a backup, replacing any earlier one with that name.
type backupSink func(ctx context.Context, id, name string, write func(io.Writer) error) error

// backupRun takes one backup.
type backupRun struct {
	server   *Server
	busy     chan struct{} // the scheduler's
	sink     backupSink
	progress func(name string, offset int64, data []byte) error
	manifest *fairleadv1.Backup

	watchdog *time.Timer
	// resume is when the rate limit allows the next write.
	resume time.Time
}

// newRun returns a manual backup into the configured target.
func (x *backupScheduler) newRun() *backupRun {
	return &backupRun{
		server: x.server, busy: x.busy, sink: x.catalog().Put, manifest: &fairleadv1.Backup{},
		progress: func(string, int64, []byte) error { return nil },
	}
}

// take waits for any running backup, writes the files and fills in the manifest. The control plane
// is saved last, so that it knows every tenant, setting and data key that the cells' snapshots have.
func (x *backupRun) take(ctx context.Context) error {
	select {
	case x.busy <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// A caller that stops reading its download blocks this function, but not the next backup.
	context.AfterFunc(ctx, func() { <-x.busy })
	s, m := x.server, x.manifest
	if s.machine.View().Recovery().Active {
		return state.ErrRecovering
	}
	h, now := s.backupHistory(), s.cfg.Now()
	m.Id, m.StartTime = backup.NewID(h.Cluster, now), timestamppb.New(now)
	m.ClusterId, m.SingleServer = h.Cluster, !s.topology.hasAgents()
	m.ClusterCreateTime, m.RestoreTime = wire.Time(h.Created), wire.Time(h.Restored)
	x.watchdog = time.AfterFunc(backupStallMax, func() { cancel(errBackupStalled) })
	defer x.watchdog.Stop()
	err := x.saveCells(ctx)
	if err == nil {
		_, err = x.saveLog(ctx, backup.ControlFile, "")
	}
	if err == nil && s.cfg.Backup.Files != nil {
		err = x.saveFiles(ctx)
	}
	x.manifest.FinishTime = timestamppb.New(s.cfg.Now())
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return cause
	}
	return err
}

// saveCells saves every cell, and notes a gap for each that it cannot save. A cell that gains a
// tenant meanwhile is saved again, because the tenant's old cell may have been saved without it.
func (x *backupRun) saveCells(ctx context.Context) error {
	s := x.server
	savedAt, gaps := map[cell.ID]state.View{}, map[cell.ID]string{}
	for attempt := 0; ; attempt++ {
		began, failed := s.machine.View(), false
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
		if len(todo) == 0 || attempt == backupAttempts {
			break
		}
		for _, c := range todo {
			view := s.machine.View()
			f, err := x.saveLog(ctx, backup.CellFile(string(c.ID)), c.ID)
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
		if failed && attempt+1 < backupAttempts && pause(ctx, backupRetryDelay) != nil {
			return context.Cause(ctx)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(gaps)) {
		gap := &fairleadv1.BackupGap{Cell: string(id), Reason: gaps[id]}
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
func (x *backupRun) saveLog(
	ctx context.Context, name string, id cell.ID,
) (*fairleadv1.BackupFile, error) {
	var info consensus.SavedInfo
	f, err := x.put(ctx, name, func(w *backupWriter) (err error) {
		if err = x.server.saveLog(ctx, id, w); err == nil {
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

func (x *backupRun) saveFiles(ctx context.Context) error {
	files, err := x.server.cfg.Backup.Files()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err == nil {
			_, err = x.put(ctx, name, func(w *backupWriter) error {
				_, err := w.Write(files[name])
				return err
			})
		}
	}
	return err
}

// put stores a file and lists it in the manifest.
func (x *backupRun) put(
	ctx context.Context, name string, write func(*backupWriter) error,
) (*fairleadv1.BackupFile, error) {
	m := x.manifest
	m.Files = slices.DeleteFunc(m.GetFiles(), func(f *fairleadv1.BackupFile) bool {
		return f.GetName() == name
	})
	x.watchdog.Reset(backupStallMax)
	w := &backupWriter{sum: sha256.New()}
	err := x.sink(ctx, m.GetId(), name, func(to io.Writer) error {
		w.send = func(data []byte) error {
			if _, err := to.Write(data); err != nil {
				return err
			}
			return errors.Join(x.progress(name, w.written, data), x.throttle(ctx, len(data)))
		}
		return write(w)
	})
	if err != nil {
		return nil, err
	}
	f := &fairleadv1.BackupFile{Name: name, Bytes: w.written, Sha256: hex.EncodeToString(w.sum.Sum(nil))}
	m.Files = append(m.Files, f)
	return f, nil
}

// throttle waits until the rate limit allows the next write.
func (x *backupRun) throttle(ctx context.Context, written int) error {
	x.watchdog.Reset(backupStallMax)
	rate := x.server.cfg.Backup.BytesPerSecond
	if rate <= 0 {
		return nil
	}
	// A little credit makes up for timers that fire late, but allows no long burst.
	if earliest := time.Now().Add(-10 * time.Millisecond); x.resume.Before(earliest) {
		x.resume = earliest
	}
	x.resume = x.resume.Add(time.Duration(written) * time.Second / time.Duration(rate))
	return pause(ctx, time.Until(x.resume))
}

// backupWriter measures a file of a backup while it is sent.
type backupWriter struct {
	send    func([]byte) error
	sum     hash.Hash
	head    []byte
	written int64
	failed  bool
}

// Write implements [io.Writer].
func (w *backupWriter) Write(data []byte) (int, error) {
	if err := w.send(data); err != nil {
		w.failed = true
		return 0, err
	}
	w.head = append(w.head, data[:min(len(data), savedHeadBytes-len(w.head))]...)
	w.written += int64(len(data))
	return w.sum.Write(data)
}
