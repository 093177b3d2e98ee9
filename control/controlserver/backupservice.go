package controlserver

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

const (
	reasonNoBackupTarget = "NO_BACKUP_TARGET"
	reasonBackupFailed   = "BACKUP_FAILED"
	// backupProgressEvery is the time between progress messages without data.
	backupProgressEvery = 200 * time.Millisecond
)

var errNoBackupTarget = errors.New("the server has no backup target: start it with " +
	"--backup-target, or name a directory or bucket with --target")

// backupService implements BackupService.
type backupService struct{ server *Server }

// Backups returns the handler of BackupService.
func (s *Server) Backups() rpc.BackupServiceHandler { return backupService{s} }

// fail converts err to an API error. Unlike other errors, those of the target are shown in full,
// because only an admin can fix them.
func (s backupService) fail(ctx context.Context, err error) error {
	_, invalid := errors.AsType[*cell.FieldError](err)
	code, reason := connect.CodeFailedPrecondition, reasonBackupFailed
	switch {
	case err == nil:
		return nil
	case invalid, errors.Is(err, errNotLeading), errors.Is(err, state.ErrRecovering):
		return s.server.fail(ctx, err)
	case errors.Is(err, backup.ErrLeaderChanged):
		code, reason = connect.CodeUnavailable, rejection.ReasonNotApplied
	case errors.Is(err, errNoBackupTarget):
		reason = reasonNoBackupTarget
	}
	return reject(code, reason, "", err)
}

// scheduler returns the leader's scheduler, or an error if there is no target.
func (s backupService) scheduler() (*backup.Scheduler, error) {
	lead, err := s.server.leading()
	if err != nil {
		return nil, err
	}
	if s.server.cfg.Backup.Store == nil {
		return nil, errNoBackupTarget
	}
	return lead.backups, nil
}

// CreateBackup implements BackupService.
func (s backupService) CreateBackup(
	ctx context.Context, req *pb.CreateBackupRequest,
	stream *connect.ServerStream[pb.CreateBackupResponse],
) error {
	lead, err := s.server.leading()
	if err != nil {
		return s.fail(ctx, err)
	}

	take := lead.backups.Create
	if req.GetDownload() {
		take = func(ctx context.Context, progress backup.Progress) (*pb.Backup, error) {
			return lead.backups.Download(ctx, req.GetFormatMax(), progress)
		}
	} else if s.server.cfg.Backup.Store == nil {
		return s.fail(ctx, errNoBackupTarget)
	}

	var sent time.Time
	b, err := take(ctx, func(id, name string, offset int64, data []byte) error {
		m := &pb.CreateBackupResponse{Id: id, File: name, Offset: offset}
		if req.GetDownload() {
			m.Data = data
		} else if time.Since(sent) < backupProgressEvery {
			return nil
		}
		sent = time.Now()
		return stream.Send(m)
	})
	if err != nil {
		return s.fail(ctx, err)
	}
	return stream.Send(&pb.CreateBackupResponse{Id: b.GetId(), Backup: b})
}

// ListBackups implements BackupService.
func (s backupService) ListBackups(
	ctx context.Context, _ *pb.ListBackupsRequest,
) (*pb.ListBackupsResponse, error) {
	scheduler, err := s.scheduler()
	if err != nil {
		return nil, s.fail(ctx, err)
	}
	listing, err := scheduler.List(ctx)
	return listing, s.fail(ctx, err)
}

// ReadBackup implements BackupService.
func (s backupService) ReadBackup(
	ctx context.Context, req *pb.ReadBackupRequest,
	stream *connect.ServerStream[pb.ReadBackupResponse],
) error {
	_, err := s.scheduler()
	if err = cmp.Or(backup.CheckName(req.GetId(), req.GetFile()), err); err != nil {
		return s.fail(ctx, err)
	}
	// An admin of this cluster has no right to the data of others that share the target.
	if cluster, _ := s.server.machine.View().Cluster(); !backup.BelongsTo(req.GetId(), cluster.ID) {
		return s.fail(ctx, cell.Invalidf("id",
			"read the directory or bucket directly, with --target",
			"names a backup of another cluster"))
	}

	catalog := backup.Catalog{Store: s.server.cfg.Backup.Store}
	if err := catalog.CheckFormat(ctx, req.GetId(), req.GetFormatMax()); err != nil {
		return s.fail(ctx, err)
	}
	r, err := catalog.Open(ctx, req.GetId(), req.GetFile())
	if errors.Is(err, fs.ErrNotExist) {
		return reject(connect.CodeNotFound, rejection.ReasonNotFound, "file",
			errors.New("the target has no such file"))
	}
	if err != nil {
		return s.fail(ctx, err)
	}
	w := newChunkWriter(func(data []byte) error {
		return stream.Send(&pb.ReadBackupResponse{Data: data})
	})
	_, err = io.Copy(w, r)
	return s.fail(ctx, errors.Join(err, w.Flush(), r.Close()))
}

// GetBackupStatus implements BackupService.
func (s backupService) GetBackupStatus(
	ctx context.Context, _ *pb.GetBackupStatusRequest,
) (*pb.GetBackupStatusResponse, error) {
	status := s.server.BackupStatus()
	if _, err := s.server.leading(); err != nil {
		return nil, s.fail(ctx, err)
	}

	missing := s.server.cfg.Backup.Store == nil && !s.server.cfg.Development
	return cmp.Or(status, &pb.GetBackupStatusResponse{TargetMissing: missing}), nil
}

// BackupStatus returns the status of scheduled backups. It returns nil if this replica does not
// lead or no target is configured. It does not block.
func (s *Server) BackupStatus() *pb.GetBackupStatusResponse {
	lead := s.leadership.Load()
	if lead == nil || s.cfg.Backup.Store == nil {
		return nil
	}
	return lead.backups.Status()
}

func (s *Server) newBackupScheduler() *backup.Scheduler {
	var scheduler *backup.Scheduler
	confirm := func(ctx context.Context) error {
		// Even this replica's next term has another scheduler, which takes over the backup.
		if lead := s.leadership.Load(); lead != nil && lead.backups != scheduler {
			return errNotLeading
		}
		return s.verify(ctx)
	}
	scheduler = backup.NewScheduler(s.cfg.Backup, backup.Source{
		View: s.machine.View, SaveLog: s.saveLog, SingleServer: !s.topology.hasAgents(),
		Hours: archivedHours{s}, Confirm: confirm, Now: s.cfg.Now, Log: s.cfg.Log,
	})
	return scheduler
}
