package world

import (
	"bytes"
	"context"
	"io"
	"slices"
	"sync"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/restore"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// backups are the files that the operator has saved.
type backups struct {
	mu    sync.Mutex
	files map[string][][]byte // by cell, oldest first; the control plane's under the empty name
}

func (b *backups) of(name string) [][]byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.files[name])
}

func (c client) saveBackup(name string) {
	resp, err := call[*pb.SaveSnapshotResponse](c.quietly(), &pb.SaveSnapshotRequest{Cell: name})
	if err == nil {
		c.keepBackup(name, resp.GetData()) // a run's state fits in one message of the stream
	}
}

func (c client) keepBackup(name string, file []byte) {
	b := &c.backups
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.files == nil {
		b.files = map[string][][]byte{}
	}
	b.files[name] = append(b.files[name], file)
	c.history.addf(c.name, "saved backup %d of %q", len(b.files[name]), name)
}

// copyHourRecord reads a cost and SLO record and restores it, which must not count it twice.
func (s *step) copyHourRecord() {
	list, _ := call[*pb.ListHourRecordsResponse](s.quietly(), &pb.ListHourRecordsRequest{})
	if len(list.GetNames()) == 0 {
		return
	}

	name := list.GetNames()[s.IntN(len(list.GetNames()))]
	record, err := call[*pb.ReadHourRecordResponse](s.quietly(), &pb.ReadHourRecordRequest{Name: name})
	if err == nil {
		s.quietly().try(&pb.RestoreHourRecordsRequest{Name: name, Data: record.GetData()})
	}
}

func backupGenerators() []*generator {
	restoreTenant := func(s *step) { _ = s.restoreTenant(s.cell) } // the operator retries later
	return []*generator{
		script[*pb.SaveSnapshotRequest](always, 14, func(s *step) { s.saveBackup(s.logName()) }),
		script[*pb.RestoreSnapshotRequest](controlRestore, 4, func(s *step) {
			files := s.backups.of("")
			i := s.IntN(len(files))
			s.history.addf(s.name, "restore the control plane from backup %d", i+1)
			s.quietly().try(&pb.RestoreSnapshotRequest{Data: files[i], Resume: true})
		}),
		fixed(controlRestore, &pb.GetRecoveryRequest{}),
		fixed(always, &pb.CreateBackupRequest{Download: true}),
		fixed(always, &pb.GetBackupStatusRequest{}),
		fixed(always, &pb.ListHourRecordsRequest{}),
		script[*pb.ReadHourRecordRequest](costRecords, 2, (*step).copyHourRecord),
		script[*pb.RestoreHourRecordsRequest](costRecords, 2, (*step).copyHourRecord),
		fixed(backupTarget, &pb.CreateBackupRequest{}),
		fixed(backupTarget, &pb.ListBackupsRequest{}),
		script[*pb.ReadBackupRequest](backupTarget, 8, func(s *step) { _, _ = s.downloadBackup() }),
		request(cellLoss, 2, func(s *step) *pb.RebuildCellRequest {
			return &pb.RebuildCellRequest{Name: s.cell} // a lost cell's agent never returns here
		}),
		request(controlRestore, 6, func(s *step) *pb.AdoptTenantRequest {
			return &pb.AdoptTenantRequest{Id: s.tenant}
		}),
		request(controlRestore, 3, func(s *step) *pb.DeleteHeldTenantRequest {
			return &pb.DeleteHeldTenantRequest{Id: s.tenant}
		}),

		request(cellLoss, 8, func(s *step) *pb.AbandonCellRequest {
			// An operator who abandons a cell that is only unreachable chooses to lose its jobs.
			return &pb.AbandonCellRequest{
				Name: s.cell, DryRun: s.cell != s.model.lost(), KeepTenants: s.chance(50),
			}
		}),
		script[*pb.BeginRestoreRequest](cellLoss, 4, restoreTenant),
		script[*pb.ImportRestoreRequest](cellLoss, 2, restoreTenant),
		script[*pb.FinishRestoreRequest](cellLoss, 2, restoreTenant),
		request(cellLoss, 2, func(s *step) *pb.AbortRestoreRequest {
			return &pb.AbortRestoreRequest{Tenant: s.tenant, Cell: s.cell}
		}),
	}
}

// restoreTenant restores the client's tenant from the lost cell's latest backup, if that has it,
// like "fairlead cluster snapshot restore --lost --resume". It gives up at the first error.
func (c client) restoreTenant(target string) error {
	lost := c.model.lost()
	files := c.backups.of(lost)
	if lost == "" || lost == target || len(files) == 0 {
		return nil
	}
	file := bytes.NewReader(files[len(files)-1])
	info := must(consensus.ReadSaved(io.Discard, file))
	tenants := restore.Tenants{}
	tenants.Add(must(restore.Index(file, file.Size(), info)), nil)
	saved := tenants[cell.TenantID(c.tenant)]
	if !saved.Whole() {
		return nil
	}
	_, err := restore.Client{
		Service: restoreCalls{client: c}, Progress: func(int64, string) {}, ChunkBytes: 4 << 10,
		Retry: func(ctx context.Context, _ string, attempt func(context.Context) error) error {
			return attempt(ctx)
		},
		Tenant: c.tenant, Saved: saved, Cell: target, LostCell: lost,
	}.Run(c.alive)
	if err == nil {
		resume := &pb.ResumeTenantRequest{Id: c.tenant, HoldOnly: true}
		_, err = call[*pb.ResumeTenantResponse](c, resume)
	}
	return err
}

// restoreCalls is a client of RestoreService whose calls enter the history and are checked.
type restoreCalls struct {
	rpc.UnimplementedRestoreServiceHandler
	client client
}

func (r restoreCalls) BeginRestore(
	_ context.Context, req *pb.BeginRestoreRequest,
) (*pb.BeginRestoreResponse, error) {
	return call[*pb.BeginRestoreResponse](r.client, req)
}

func (r restoreCalls) ImportRestore(
	_ context.Context, req *pb.ImportRestoreRequest,
) (*pb.ImportRestoreResponse, error) {
	return call[*pb.ImportRestoreResponse](r.client.quietly(), req)
}

func (r restoreCalls) FinishRestore(
	_ context.Context, req *pb.FinishRestoreRequest,
) (*pb.FinishRestoreResponse, error) {
	return call[*pb.FinishRestoreResponse](r.client, req)
}

func (r restoreCalls) AbortRestore(
	_ context.Context, req *pb.AbortRestoreRequest,
) (*pb.AbortRestoreResponse, error) {
	return call[*pb.AbortRestoreResponse](r.client, req)
}
