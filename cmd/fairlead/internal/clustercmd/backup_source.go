package clustercmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/backup/target"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/restore"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// targetStallMax limits listing a target, and a download that receives nothing.
	targetStallMax = 2 * time.Minute
	// plainFileBytesMax limits a backup's files other than snapshots, which are held in memory.
	plainFileBytesMax = 1 << 20
)

var errTargetStalled = fmt.Errorf("it sent nothing for %v", targetStallMax)

// backupSource reads the backups in a target, directly or through the server.
type backupSource struct {
	app     *cli.App
	out     *output.Printer
	catalog backup.Catalog
	session *cli.Session // nil if the target is read directly
	all     []*pb.Backup // newest first
	listed  []*pb.Backup // all, before it was narrowed
	named   bool         // all has only the backup that the operator named
	tempDir string       // for downloads; empty for the system's
	loaded  map[string]*loadedFile
	// unfinished are the backups that are running or were interrupted.
	unfinished []*pb.Backup
}

// loadedFile is a verified file of a backup. It has the field that fits its kind.
type loadedFile struct {
	snapshot *snapshotFile
	cell     *restore.Snapshot
	control  *state.State
	data     []byte
}

func openBackups(a *cli.App, cmd *cobra.Command, location string) (*backupSource, error) {
	source, ctx := &backupSource{app: a, loaded: map[string]*loadedFile{}}, cmd.Context()
	if !cmd.Flags().Changed("target") {
		s, err := a.Connect(cmd, cli.RoleAdmin)
		if err != nil {
			return nil, err
		}
		resp, err := cli.Call(ctx, s, "list the backups", s.Backups.ListBackups,
			&pb.ListBackupsRequest{})
		source.session, source.out, source.all = s, s.Out, resp.GetBackups()
		source.unfinished = resp.GetUnfinished()
		return source, err
	}

	l, err := a.Load(cmd)
	if err != nil {
		return nil, err
	}

	source.out = a.Printer(l)
	source.catalog.Store, err = target.OpenVia("--target", location, a.Getenv, a.DialContext)
	if err != nil {
		return nil, err
	}

	call, cancel := context.WithTimeoutCause(ctx, targetStallMax, errTargetStalled)
	defer cancel()
	listing, err := source.catalog.ListAll(call)
	if err != nil {
		return nil, targetProblem(ctx, "list", err)
	}

	source.all, source.unfinished = listing.GetBackups(), listing.GetUnfinished()
	return source, nil
}

func targetProblem(ctx context.Context, verb string, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return failure.New(failure.Failed, "cannot "+verb+" the backup target").
		Because(output.Safe(err.Error())).
		Fix("check its name, its credentials and the free space, then repeat the command")
}

// emptyTargetRemedy names the usual reasons why a target looks empty.
const emptyTargetRemedy = "check that the target exists, is mounted, and is the parent of the " +
	"backups' own directories"

// narrow drops all backups but the one with this id, unless id is empty. The id may be given as the
// path of the backup's directory, as a shell completes it.
func (s *backupSource) narrow(id string) error {
	if len(s.all) == 0 {
		return failure.New(failure.NotFound, "the target has no backups").Fix(emptyTargetRemedy)
	}
	if id != "" {
		id, s.named = filepath.Base(id), true
	}

	other := func(b *pb.Backup) bool { return id != "" && b.GetId() != id }
	s.listed, s.all = s.all, slices.DeleteFunc(slices.Clone(s.all), other)
	if len(s.all) > 0 {
		return nil
	}

	return failure.New(failure.NotFound, "the target has no backup "+output.Safe(id)).
		Fix("check the target, and see its backups with: fairlead backup list")
}

// newest returns the newest backup. It never falls back to an older one unasked.
func (s *backupSource) newest() (*pb.Backup, error) {
	b := s.all[0]
	if backup.Unreadable(b) {
		return nil, failure.New(failure.Failed, "cannot read backup "+output.Safe(b.GetId())).
			Because(output.Safe(b.GetDamage())).
			Fix("check the target's permissions and connection, then repeat the command; " +
				"name an older backup only if this one stays unreadable")
	}
	if b.GetDamage() != "" {
		return nil, damagedProblem(b, errors.New(b.GetDamage()))
	}
	return b, nil
}

func damagedProblem(b *pb.Backup, err error) error {
	return failure.New(failure.Refused,
		"backup "+output.Safe(b.GetId())+" is damaged and cannot be restored").
		Because(output.Safe(err.Error())).
		Fix("name another backup; fairlead backup list shows them")
}

// undecodableProblem is for a file that is as the server wrote it. An operator who is told that
// such a backup is damaged might delete it, although a later release can restore it.
func undecodableProblem(b *pb.Backup, name string, err error) error {
	return failure.New(failure.Refused, "this release cannot read backup "+output.Safe(b.GetId())).
		Because(output.Safe(name + " matches its checksum, but cannot be decoded: " + err.Error())).
		Fix("if a later release wrote it, upgrade this command; otherwise name another backup")
}

// load downloads, verifies and decodes a file, once. It stays usable until close.
func (s *backupSource) load(ctx context.Context, b *pb.Backup, name string) (*loadedFile, error) {
	key, entry := b.GetId()+"/"+name, backup.File(b, name)
	if f := s.loaded[key]; f != nil {
		return f, nil
	}

	f := &loadedFile{}
	if entry.GetCell() == "" && name != backup.ControlFile {
		if entry == nil || entry.GetBytes() > plainFileBytesMax {
			return nil, damagedProblem(b, fmt.Errorf("its manifest has no valid entry for %s", name))
		}
		var data bytes.Buffer
		err := s.download(ctx, b, entry, &data)
		f.data = data.Bytes()
		return f, err
	}

	temp, err := os.CreateTemp(s.tempDir, ".fairlead-backup-")
	if err != nil {
		return nil, failure.Usagef("set TMPDIR to a directory with space for the backup",
			"cannot create a temporary file: %v", err)
	}

	_ = os.Remove(temp.Name()) // now if the system allows it, so that a crash leaves no payloads
	s.loaded[key], f.snapshot = f, &snapshotFile{File: temp}
	if err := s.download(ctx, b, entry, temp); err != nil {
		return nil, err
	}

	verified, err := verifySnapshot(ctx, s.app, temp, name, entry.GetBytes())
	switch {
	case errors.Is(err, consensus.ErrCorrupt):
		return nil, damagedProblem(b, fmt.Errorf("%s: %w", name, err))
	case err != nil:
		return nil, err
	case name == backup.ControlFile:
		f.control, err = verified.control()
	default:
		f.cell, err = verified.cell()
	}

	if err != nil {
		return nil, undecodableProblem(b, name, err)
	}

	f.snapshot = verified
	return f, nil
}

// download copies a file to w, and compares it with the manifest.
func (s *backupSource) download(
	ctx context.Context, b *pb.Backup, f *pb.BackupFile, w io.Writer,
) error {
	call, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(targetStallMax, func() { cancel(errTargetStalled) })
	shown := s.app.NewProgress()
	defer watchdog.Stop()
	defer shown.End()

	r, err := s.open(call, b.GetId(), f.GetName())
	if err == nil {
		defer r.Close() //nolint:errcheck // only read
		err = backup.Copy(io.MultiWriter(w, &progressWriter{stop: call.Err, report: func(n int64) {
			watchdog.Reset(targetStallMax)
			shown.Updatef("download %s: %s of %s", f.GetName(), output.Bytes(n), output.Bytes(f.GetBytes()))
		}}), r, f)
	}

	_, remote := errors.AsType[*connect.Error](err)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist), connect.CodeOf(err) == connect.CodeNotFound:
		return damagedProblem(b, fmt.Errorf("%s is missing", f.GetName()))
	case errors.Is(err, backup.ErrDamaged):
		return damagedProblem(b, err)
	case remote && call.Err() == nil:
		return s.session.CallError("read "+f.GetName(), err)
	default:
		return targetProblem(ctx, "download from", cmp.Or(context.Cause(call), err))
	}
}

func (s *backupSource) open(ctx context.Context, id, name string) (io.ReadCloser, error) {
	if s.session == nil {
		return s.catalog.Open(ctx, id, name)
	}
	req := &pb.ReadBackupRequest{Id: id, File: name, FormatMax: backup.FormatMax}
	stream, err := s.session.Backups.ReadBackup(ctx, req)
	return &backupReader{ServerStreamForClient: stream}, err
}

// backupReader reads the stream of ReadBackup as a file.
type backupReader struct {
	*connect.ServerStreamForClient[pb.ReadBackupResponse]

	rest []byte
}

func (r *backupReader) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		if !r.Receive() {
			return 0, cmp.Or(r.Err(), io.EOF)
		}
		r.rest = r.Msg().GetData()
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// close deletes the downloads.
func (s *backupSource) close() {
	for _, f := range s.loaded {
		_ = f.snapshot.Close() // it is discarded
		_ = os.Remove(f.snapshot.Name())
	}
	clear(s.loaded)
}
