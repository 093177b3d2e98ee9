// Package restore is the client side of a tenant's restore from a cell's snapshot.
//
// The snapshot acts as the source of a migration: the control plane stages the tenant's lanes in
// the target cell, the client sends their records, and the control plane opens the lanes if their
// digests match. The cell stores the position of the copy, so repeating a restore resumes it.
package restore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// digestPoll is the time between two requests to finish, while the cell computes its digests.
const digestPoll = 50 * time.Millisecond

// Client restores one tenant.
type Client struct {
	Service rpc.RestoreServiceClient
	// Retry makes the attempts of one call, which is safe to repeat. doing describes the call.
	Retry func(ctx context.Context, doing string, attempt func(context.Context) error) error
	// Progress receives the number of jobs copied since its last call, and the current step.
	Progress func(jobs int64, step string)
	// ChunkBytes is the approximate size of each entry in the target's log. A distant target gets
	// several such chunks in one entry.
	ChunkBytes int

	Tenant string
	// Saved is the tenant's data. Unless it is whole, the tenant starts without jobs.
	Saved Tenant
	// Cell is the target. LostCell, if set, is the cell that the tenant may leave.
	Cell, LostCell string
	// Overwrite allows deleting the tenant's current data.
	Overwrite bool
}

// Rejected returns the reason if err means that the tenant cannot be restored, even by a retry.
func Rejected(err error) (why string, ok bool) {
	r := rejection.From(err)
	return r.GetMessage(), r.GetReason() == "NOT_RESTORABLE"
}

// Check is a dry run of Run.
func (c Client) Check(ctx context.Context) (needed bool, err error) {
	begun, err := c.begin(ctx, true)
	return len(begun.GetClasses()) > 0, err
}

// Run restores the tenant. needed is false if that was done before. If the copy is rejected, Run
// removes it; after any other error, the copy stays so that it can be resumed.
func (c Client) Run(ctx context.Context) (needed bool, err error) {
	begun, err := c.begin(ctx, false)
	needed = len(begun.GetClasses()) > 0
	if !needed || !c.Saved.Whole() {
		return needed, err
	}
	err = c.fill(ctx, begun)
	if _, rejected := Rejected(err); rejected {
		_, abortErr := c.abort(ctx, begun.GetMove())
		err = cmp.Or(abortErr, err)
	}
	return true, err
}

// Abort removes the copy of an interrupted restore, and reports whether there was one.
func (c Client) Abort(ctx context.Context) (bool, error) { return c.abort(ctx, nil) }

func (c Client) abort(ctx context.Context, move *pb.Move) (bool, error) {
	resp, err := call(ctx, c, "abort the restore of "+c.Tenant, c.Service.AbortRestore,
		&pb.AbortRestoreRequest{Tenant: c.Tenant, Cell: c.Cell, Move: move})
	return resp.GetAborted(), err
}

func (c Client) spec() *pb.RestoreSpec {
	spec := &pb.RestoreSpec{Tenant: c.Tenant, Cell: c.Cell, LostCell: c.LostCell}
	if c.Saved.Whole() {
		spec.SavedTime = timestamppb.New(c.Saved.Time())
		spec.LogTime = timestamppb.New(c.Saved.logTime().Time())
	}
	return spec
}

func (c Client) begin(ctx context.Context, dryRun bool) (*pb.BeginRestoreResponse, error) {
	req := &pb.BeginRestoreRequest{
		Spec: c.spec(), DryRun: dryRun, Empty: !c.Saved.Whole(), Resume: true,
	}
	if !req.GetEmpty() {
		req.File, req.Overwrite = c.Saved.fileID(), c.Overwrite
	}
	return call(ctx, c, "restore "+c.Tenant, c.Service.BeginRestore, req)
}

// fill copies the tenant's lanes, and has the server verify and open them.
func (c Client) fill(ctx context.Context, begun *pb.BeginRestoreResponse) error {
	finish := &pb.FinishRestoreRequest{Spec: c.spec(), Move: begun.GetMove()}
	for i, class := range begun.GetClasses() {
		var from engine.Cursor
		if at := begun.GetCursors(); i < len(at) {
			from = engine.Cursor{Seeded: at[i].GetSeeded(), Change: at[i].GetChange()}
		}

		digest, err := c.copyLane(ctx, c.Saved[cell.Class(class).Index()], begun.GetMove(), from)
		if err != nil {
			return err
		}

		if class == pb.Class_CLASS_BATCH {
			finish.BatchDigest = digest
		} else {
			finish.InteractiveDigest = digest
		}
	}

	for {
		resp, err := call(ctx, c, "open "+c.Tenant, c.Service.FinishRestore, finish)
		if err != nil || resp.GetDone() {
			return err
		}
		c.Progress(0, "comparing "+c.Tenant)
		if err := sleep.For(ctx, digestPoll); err != nil {
			return err
		}
	}
}

// copyLane sends a lane's records after from, and returns its digest. It reads the next chunk while
// the cell stores the previous one.
func (c Client) copyLane(
	ctx context.Context, lane Lane, move *pb.Move, from engine.Cursor,
) (digest []byte, err error) {
	cursor := func(c engine.Cursor) *pb.LaneCursor {
		return &pb.LaneCursor{Seeded: c.Seeded, Change: c.Change}
	}
	sending, ctx := errgroup.WithContext(ctx)
	send := func(chunk engine.LaneChunk) error {
		req := &pb.ImportRestoreRequest{Cell: c.Cell, Chunk: &pb.ImportLaneRequest{
			Move: move, Tenant: c.Tenant, Class: pb.Class(lane.ID.Class),
			Records: chunk.Records, Cursor: cursor(chunk.Begin), Next: cursor(chunk.End),
		}}
		resp, err := call(ctx, c, "copy "+lane.ID.String(), c.Service.ImportRestore, req)
		if err == nil && resp.GetCursor().GetSeeded() != chunk.End.Seeded {
			return fmt.Errorf("another restore is writing %v in %s", lane.ID, c.Cell)
		}

		c.Progress(chunk.Jobs, "now "+c.Tenant)
		return err
	}
	out := sender{calls: sending, send: send}
	err = lane.snapshot.index.Export(lane.ID, from, c.ChunkBytes, func(chunk engine.LaneChunk) error {
		digest = chunk.Digest
		out.add(chunk)
		return context.Cause(ctx)
	})
	return digest, cmp.Or(sending.Wait(), err)
}

// call makes a call through [Client.Retry]. Removing a large tenant's old records takes many calls,
// which make progress and so do not count as retries.
func call[Req, Resp any](
	ctx context.Context, c Client, doing string,
	method func(context.Context, *Req) (*Resp, error), req *Req,
) (resp *Resp, err error) {
	for {
		wiping := false
		err = c.Retry(ctx, doing, func(ctx context.Context) (err error) {
			resp, err = method(ctx, req)
			wiping = rejection.From(err).GetReason() == "STILL_WIPING"
			if wiping {
				return nil
			}
			return err
		})
		if err != nil || !wiping {
			return resp, err
		}
	}
}
