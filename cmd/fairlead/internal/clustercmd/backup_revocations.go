package clustercmd

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file keeps the restore of a server or a control plane from undoing revocations of API keys
// and deletions of tenants. The restore of a cell or a tenant changes no API key, and the control
// plane rejects the data of a deleted tenant.

// laterRevocations holds the revocations that a target has recorded since a backup.
type laterRevocations struct {
	all []state.Revocation
	// doubtful are the revocations of histories that may be rehearsals.
	doubtful []state.Revocation
	// knownUntil is when the target's knowledge ends. It is nil if the server has recorded there.
	knownUntil *timestamppb.Timestamp
	applied    state.Revoked
}

// revokeLater applies the revocations that followed a backup to its control plane, and says which
// they are. running is the history of the control plane that restores, if any.
func (s *backupSource) revokeLater(
	ctx context.Context, b *pb.Backup, saved *state.State, running backup.History,
) (*laterRevocations, error) {
	records, err := s.readRecords(ctx, b)
	if err != nil {
		return nil, err
	}

	later := &laterRevocations{knownUntil: b.GetStartTime()}
	chain, apart := backup.Sequels(b, s.listed, records, running)
	for _, sequel := range chain {
		// Earlier releases stored no records, and an outage of the target can lose some.
		found := sequel.Revocations
		newer, view := s.firstControl(ctx, sequel.Backups)
		if newer != nil {
			// If a restore in between has brought a tenant back, it may have new jobs in the cells.
			later.all = view.WithoutUndone(later.all)
			found = append(view.RevocationsAfter(saved.View()), found...)
			later.knownUntil = newer.GetStartTime()
		}
		later.add(found, sequel.History == backup.HistoryOf(b) || sequel.History == running)

		if sequel.Recorded || sequel.History == running {
			later.knownUntil = nil
		} else if later.knownUntil == nil {
			later.knownUntil = wire.Time(sequel.History.Restored)
		}
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}

	for _, sequel := range apart {
		later.doubtful = append(later.doubtful, sequel.Revocations...)
	}
	later.applied = saved.Revoke(later.all)
	later.report(s.app, saved.View())
	return later, nil
}

// add takes the revocations of one history. Any history but the backup's and the running one may be
// a rehearsal that production outlived, and a tenant's deletion cannot be taken back.
func (l *laterRevocations) add(found []state.Revocation, certain bool) {
	for _, r := range found {
		if certain || !r.OfTenant() {
			l.all = append(l.all, r)
		} else {
			l.doubtful = append(l.doubtful, r)
		}
	}
}

// readRecords returns the revocations that a backup's cluster has recorded in the target.
func (s *backupSource) readRecords(ctx context.Context, b *pb.Backup) ([]backup.Record, error) {
	call, cancel := context.WithTimeoutCause(ctx, targetStallMax, errTargetStalled)
	defer cancel()
	var records []backup.Record
	r, err := s.open(call, b.GetId(), backup.RevocationsFile)
	if err == nil {
		defer r.Close() //nolint:errcheck // only read
		records, err = backup.ReadRecords(b.GetClusterId(), r)
	}

	if err != nil && connect.CodeOf(err) != connect.CodeNotFound { // as from the previous release
		return nil, targetProblem(ctx, "read the revocations in", err)
	}
	return records, nil
}

// firstControl returns the first backup whose control plane can be read, or nil. It skips the
// others, because their damage may be the reason why the operator has named an older one.
func (s *backupSource) firstControl(ctx context.Context, all []*pb.Backup) (*pb.Backup, state.View) {
	for _, b := range all {
		f, err := s.load(ctx, b, backup.ControlFile)
		if err == nil {
			return b, f.control.View()
		}
		if ctx.Err() != nil {
			break
		}
		s.app.Notef("Warning: cannot look for revocations and deletions in backup %s: %s",
			output.Safe(b.GetId()), output.Safe(failure.Explain(err).Why))
	}
	return nil, state.View{}
}

func (l *laterRevocations) report(a *cli.App, restored state.View) {
	if keys := l.applied.Keys; len(keys) > 0 {
		a.Notef("%s revoked: %s.", staysText(len(keys), "API key", "API keys"), idsText(keys))
	}
	noteDeleted(a, l.applied.Tenants)

	if left := restored.PreviewRevoke(l.doubtful); !left.Empty() {
		a.Notef("Warning: another history, which may be a rehearsal, has revoked or deleted %s. "+
			"The restore keeps them. If that history was production, repeat those changes.",
			idsText(append(wire.Strings(left.Tenants), wire.Strings(left.Keys)...)))
	}
	if l.knownUntil != nil {
		a.Notef("Warning: the server did not record revocations and deletions in this target. "+
			"Repeat any that you made after %s.", cli.StampText(l.knownUntil))
	}
}

func noteDeleted(a *cli.App, tenants []cell.TenantID) {
	if len(tenants) > 0 {
		a.Notef("%s deleted: %s.", staysText(len(tenants), "tenant", "tenants"), idsText(tenants))
	}
}

func staysText(n int, one, many string) string {
	return display.Count(n, one+" of the backup stays", many+" of the backup stay")
}

func idsText[ID ~string](ids []ID) string {
	text := output.Safe(cli.CommaList(wire.Strings(ids[:min(len(ids), restoreRowsMax)])))
	if more := len(ids) - restoreRowsMax; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// revokeInServer prepares the control plane of a single server's backup.
func (s *backupSource) revokeInServer(ctx context.Context, b *pb.Backup, saved *state.State) error {
	later, err := s.revokeLater(ctx, b, saved, backup.History{})
	if err != nil {
		return err
	}

	now, keys := cell.InstantOf(s.app.Now()), slices.Collect(saved.View().KeysOf("", ""))
	isAdmin := func(k state.Key) bool { return k.AdminAt(now) }
	if !later.applied.Empty() && !slices.ContainsFunc(keys, isAdmin) {
		s.app.Notef("No admin API key of the backup is still valid. To add one, start the server " +
			"with --admin-key-file, and a file that has your current key or does not exist yet.")
	}
	return nil
}

// controlUpload is a snapshot of the control plane that is ready to be restored.
type controlUpload struct {
	file  *io.SectionReader
	later *laterRevocations // nil if no target was consulted
}

// revokeInCluster prepares the control plane of a cluster's backup. The server gets the amended
// snapshot, so it never has a state without the revocations.
func (s *backupSource) revokeInCluster(
	ctx context.Context, session *cli.Session, b *pb.Backup, f *loadedFile,
) (*controlUpload, error) {
	running, err := runningHistory(ctx, session)
	if err != nil {
		return nil, err
	}

	before := f.control.View()
	later, err := s.revokeLater(ctx, b, f.control, running)
	if err != nil {
		return nil, err
	}

	caller := sha256.Sum256([]byte(session.Target.Token))
	if slices.ContainsFunc(later.all, func(r state.Revocation) bool { return r.Hash == caller }) {
		return nil, failure.New(failure.Refused, "your API key was revoked; nothing was changed").
			Because("the restore would revoke it again, and lock you out").
			Fix("repeat the command with a new API key from: fairlead key create --scope admin,operate")
	}

	upload := &controlUpload{io.NewSectionReader(f.snapshot, 0, f.snapshot.size), later}
	if f.control.View().Hash() == before.Hash() {
		return upload, nil
	}

	var body, file bytes.Buffer
	info := f.snapshot.info
	if info.Size, err = f.control.View().WriteTo(&body); err != nil {
		return nil, err
	}
	err = consensus.WriteSaved(&file, info, &body)
	upload.file = io.NewSectionReader(bytes.NewReader(file.Bytes()), 0, int64(file.Len()))
	return upload, err
}

// send restores the control plane. The server counts only the API keys that it has revoked itself.
func (u *controlUpload) send(
	ctx context.Context, s *cli.Session, resume bool,
) (*pb.RestoreSnapshotResponse, error) {
	resp, err := sendSnapshot(ctx, s, u.file, u.file.Size(), resume)
	if err == nil && u.later != nil {
		resp.KeysKeptRevoked += int64(len(u.later.applied.Keys))
		if u.later.knownUntil == nil {
			resp.KeysUnknown = 0
		}
	}
	return resp, err
}

// prepareSnapshot is like revokeInCluster for a file that the operator has saved. It consults the
// server's target, unless there is none or the running control plane knows all that followed.
func prepareSnapshot(
	ctx context.Context, s *cli.Session, file *snapshotFile,
) (*controlUpload, error) {
	plain := &controlUpload{file: io.NewSectionReader(file, 0, file.size)}
	status, _ := s.Backups.GetBackupStatus(ctx, &pb.GetBackupStatusRequest{})
	if status.GetTarget() == "" {
		return plain, nil
	}

	verified, err := verifySnapshot(ctx, s.App, file.File, file.Name(), file.size)
	f := &loadedFile{snapshot: verified}
	if err == nil {
		f.control, err = verified.control()
	}
	if err != nil {
		return plain, context.Cause(ctx) // the server says what is wrong with the file
	}

	h := backup.HistoryIn(f.control.View())
	running, err := runningHistory(ctx, s)
	if err != nil || running == h || running.Cluster != h.Cluster {
		return plain, err
	}

	listing, err := cli.Call(ctx, s, "list the backups", s.Backups.ListBackups, &pb.ListBackupsRequest{})
	if err != nil {
		s.Notef("Warning: cannot look for revocations and deletions in the backup target: %s",
			output.Safe(err.Error()))
		return plain, context.Cause(ctx)
	}

	source := &backupSource{
		app: s.App, session: s, listed: listing.GetBackups(), loaded: map[string]*loadedFile{},
	}
	defer source.close()
	saved := verified.info.Saved
	return source.revokeInCluster(ctx, s, &pb.Backup{
		Id: backup.NewID(h.Cluster, saved), StartTime: timestamppb.New(saved), ClusterId: h.Cluster,
		ClusterCreateTime: wire.Time(h.Created), RestoreTime: wire.Time(h.Restored),
	}, f)
}
