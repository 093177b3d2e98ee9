package controlserver

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

const (
	reasonNotRestorable = "NOT_RESTORABLE"
	reasonStillWiping   = "STILL_WIPING"
	// restoreFileBytesMax limits the name of a snapshot, which becomes part of an id.
	restoreFileBytesMax = 64
)

// restoreService implements RestoreService. It is stateless: a restore's progress is stored in the
// target's lanes, under a move named after the restore. One entry in the control plane's log
// assigns the tenant to the target, and only then do the lanes open. Repeating the same calls
// therefore completes a restore after a crash of any party at any step.
type restoreService struct{ *Server }

// Restores returns the handler of RestoreService.
func (s *Server) Restores() rpc.RestoreServiceHandler { return restoreService{s} }

// BeginRestore implements RestoreService.
func (s restoreService) BeginRestore(
	ctx context.Context, req *pb.BeginRestoreRequest,
) (_ *pb.BeginRestoreResponse, err error) {
	defer s.convertError(ctx, &err)
	id := migrate.RestoreEmpty
	if file := req.GetFile(); !req.GetEmpty() {
		if cell.CheckID("file", file) != nil || len(file) > restoreFileBytesMax ||
			req.GetSpec().GetSavedTime() == nil {
			return nil, cell.Invalidf("file",
				fmt.Sprintf("give 1 to %d letters and digits, and the time", restoreFileBytesMax),
				"is not a checksum, or saved_time is missing")
		}
		id = migrate.RestoreID(file)
	}

	call, err := s.prepare(ctx, req, id)
	if err != nil {
		return nil, err
	}

	call.Overwrite = req.GetOverwrite()
	classes, err := call.Fill(call.lanes)
	if err != nil {
		return nil, err
	}

	resp := &pb.BeginRestoreResponse{}
	for _, class := range classes {
		resp.Classes = append(resp.Classes, pb.Class(class))
	}

	switch {
	case req.GetDryRun() || len(classes) == 0:
		return resp, nil
	case req.GetEmpty():
		return &pb.BeginRestoreResponse{}, call.openEmpty(ctx, classes)
	case req.GetResume():
		if resumed, err := call.resume(ctx, classes, resp); resumed || err != nil {
			return resp, err
		}
	}

	move, err := call.stage(ctx, classes)
	resp.Move = moveMessage(move)
	if rejection.From(err).GetReason() != "WRONG_MODE" {
		return resp, err
	}

	// A job arrived after the lanes were read. Any lane that is already staged must accept jobs
	// again.
	undo := &pb.AbortRestoreRequest{
		Tenant: string(call.id), Cell: string(call.Target), Move: resp.GetMove(),
	}
	if _, err := s.abortRestore(ctx, undo); err != nil {
		return nil, err
	}

	return nil, &migrate.RestoreError{
		Problem: fmt.Sprintf("the tenant has just received a job in %s", call.Target),
		Remedy:  "a restore neither merges nor overwrites",
	}
}

// ImportRestore implements RestoreService.
func (s restoreService) ImportRestore(
	ctx context.Context, req *pb.ImportRestoreRequest,
) (_ *pb.ImportRestoreResponse, err error) {
	defer s.convertError(ctx, &err)
	chunk := req.GetChunk()
	spec := &pb.RestoreSpec{Tenant: chunk.GetTenant(), Cell: req.GetCell()}
	call, err := s.newRestoreCall(spec, cell.MigrationID(chunk.GetMove().GetMigration()))
	if err != nil {
		return nil, err
	}
	if !call.Known {
		return nil, call.Check()
	}

	resp, err := call.client.ImportLane(ctx, chunk)
	return &pb.ImportRestoreResponse{Cursor: resp.GetCursor()}, cellError(call.Target, err)
}

// FinishRestore implements RestoreService.
func (s restoreService) FinishRestore(
	ctx context.Context, req *pb.FinishRestoreRequest,
) (_ *pb.FinishRestoreResponse, err error) {
	defer s.convertError(ctx, &err)
	call, err := s.newRestoreCall(req.GetSpec(), cell.MigrationID(req.GetMove().GetMigration()))
	if err != nil {
		return nil, err
	}
	if err := call.check(); err != nil { // again, since the import may have taken minutes
		return nil, err
	}
	if err := call.readLanes(ctx); err != nil {
		return nil, err
	}

	var staged []cell.Class
	for i, want := range [...][]byte{req.GetInteractiveDigest(), req.GetBatchDigest()} {
		class := cell.Classes()[i]
		if call.Opened(call.lanes[i]) {
			if err := call.untrack(ctx, class); err != nil {
				return nil, err
			}
			continue
		}

		got, err := call.client.DigestLane(ctx, &pb.DigestLaneRequest{
			Move: req.GetMove(), Tenant: string(call.id), Class: pb.Class(class),
		})
		switch {
		case err != nil:
			return nil, cellError(call.Target, err)
		case call.lanes[i].Mode != cell.ModeStaged:
			return nil, &migrate.RestoreError{Problem: "the restore was aborted", Remedy: "start again"}
		case len(got.GetDigest()) == 0:
			return &pb.FinishRestoreResponse{}, nil
		case !bytes.Equal(got.GetDigest(), want):
			return nil, &migrate.RestoreError{
				Problem: fmt.Sprintf("the %v lane in %s differs from the file", class, call.Target),
				Remedy:  "restore with the CLI of the cell's release",
			}
		}
		staged = append(staged, class)
	}

	if len(staged) > 0 {
		err = call.open(ctx, staged,
			"restored from a state saved at "+call.Saved.Time().UTC().Format(time.RFC3339))
	}
	return &pb.FinishRestoreResponse{Done: true}, err
}

// AbortRestore implements RestoreService.
func (s restoreService) AbortRestore(
	ctx context.Context, req *pb.AbortRestoreRequest,
) (_ *pb.AbortRestoreResponse, err error) {
	defer s.convertError(ctx, &err)
	return s.abortRestore(ctx, req)
}

// prepare checks a restore, abandons the lost cell if necessary, and reads the target's lanes.
func (s restoreService) prepare(
	ctx context.Context, req *pb.BeginRestoreRequest, id cell.MigrationID,
) (*restoreCall, error) {
	checked := func() (*restoreCall, error) {
		call, err := s.newRestoreCall(req.GetSpec(), id)
		if err != nil {
			return nil, err
		}
		return call, call.check()
	}
	call, err := checked()
	if err == nil && call.abandons && !req.GetDryRun() {
		if err = call.abandonLost(ctx); err == nil {
			call, err = checked()
		}
	}
	if err == nil && call.unpins && !req.GetDryRun() {
		if _, err = s.propose(ctx, command.UpdateTenant{
			Tenant: call.id, Rules: &call.tenant.Rules, Time: s.instant(), Capacity: s.cfg.Capacity,
		}); err == nil {
			call, err = checked()
		}
	}
	if err != nil {
		return nil, err
	}
	if m := call.migration; m != nil && call.Home == call.Lost &&
		m.Survivor(call.Lost) == call.Target {
		return call, nil // a dry run: abandoning the lost cell would first remove the target's copy
	}
	return call, call.readLanes(ctx)
}

func (s *Server) abortRestore(
	ctx context.Context, req *pb.AbortRestoreRequest,
) (*pb.AbortRestoreResponse, error) {
	spec := &pb.RestoreSpec{Tenant: req.GetTenant(), Cell: req.GetCell()}
	call, err := s.newRestoreCall(spec, migrate.RestoreEmpty)
	if err != nil {
		return nil, err
	}
	if err := call.readLanes(ctx); err != nil {
		return nil, err
	}

	only := moveOf(req.GetMove())
	all := cell.Classes()
	classes := slices.DeleteFunc(all[:], func(c cell.Class) bool {
		l := call.lanes[c.Index()]
		begun := l.StagedByRestore() || (l.ClosedByRestore() && call.Home == call.Target)
		return !begun || (req.GetMove() != nil && l.Move != only)
	})
	resp := &pb.AbortRestoreResponse{Aborted: len(classes) > 0}
	if resp.GetAborted() && call.Home == call.Target {
		call.jobsSaved = 0 // nothing is restored
		return resp, call.openEmpty(ctx, classes)
	}

	for _, class := range classes {
		if err := call.wipe(ctx, class); err != nil {
			return nil, err
		}
		call.lanes[class.Index()].Mode = cell.ModeTombstone
		if err := call.setMode(ctx, class); err != nil {
			return nil, err
		}
	}
	return resp, nil
}
