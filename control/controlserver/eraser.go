package controlserver

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// eraseDelay is the pause between two rounds in one log, and eraseRetryDelay the pause after a
	// failed round, or while all of the log's deletions are held up.
	eraseDelay      = 200 * time.Millisecond
	eraseRetryDelay = time.Second
	// wipesPerRound limits the calls for one tenant in a round, so that a large tenant does not
	// delay small ones or, more importantly, the closing of other tenants.
	wipesPerRound = 100
)

// runErasers carries out the state's deletions until ctx ends. All progress is recorded in the
// state, so a new leader resumes the work. Each log with work has its own eraser, so a hung cell
// delays no other.
func (lead *leadership) runErasers(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	var busy sync.Map // by cell.ID
	for {
		changed := lead.machine.changed()
		work := reconcile.Erasures(lead.machine.View())
		for id := range work {
			if _, running := busy.LoadOrStore(id, true); !running {
				workers.Go(func() {
					defer busy.Delete(id)
					e := eraser{server: lead.server, leadership: lead, log: id}
					e.run(ctx)
				})
			}
		}

		if len(work) == 0 {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		if sleep.For(ctx, coalesceDelay) != nil {
			return
		}
	}
}

// CloseDeleted has the only cell close the tenants whose deletion it has not seen yet. Call it
// before the first request, because a restored cell still has the jobs of tenants that were deleted
// after its backup.
func (s *Server) CloseDeleted(ctx context.Context) error {
	lead, err := s.leading()
	if err != nil {
		return err
	}

	e := eraser{server: s, leadership: lead, log: s.cfg.OnlyCell}
	for _, c := range reconcile.Erasures(s.machine.View())[e.log] {
		if c.Erasure.Stage != command.StagePending {
			continue
		}
		if err := e.close(ctx, &c); err != nil {
			return fmt.Errorf("deleting tenant %s is waiting for %w", c.Tenant, err)
		}
	}
	return nil
}

// eraser works on the deletions in one log.
type eraser struct {
	server     *Server
	leadership *leadership
	log        cell.ID // empty for the control plane
}

// run repeats rounds until no work is left.
func (e eraser) run(ctx context.Context) {
	logged := false
	for {
		work := reconcile.Erasures(e.server.machine.View())[e.log]
		if len(work) == 0 {
			return
		}

		delay := eraseDelay
		if !slices.ContainsFunc(work, e.advances) {
			delay = eraseRetryDelay
		}

		err := e.round(ctx, work)
		if err != nil && ctx.Err() == nil {
			delay = eraseRetryDelay
			if !logged {
				e.server.cfg.Log.WarnContext(ctx, "cannot erase a deleted tenant; retrying",
					"cell", string(e.log), "error", err)
			}
		}

		logged = err != nil
		if sleep.For(ctx, delay) != nil {
			return
		}
	}
}

// round advances each deletion as far as it can without waiting. A stuck deletion does not stop the
// others, and round returns the last error.
func (e eraser) round(ctx context.Context, work []command.AdvanceDeletion) (err error) {
	_, exists := e.server.machine.View().Cell(e.log)
	each := func(stage command.Stage, step func(context.Context, *command.AdvanceDeletion) error) {
		for i := range work {
			if c := &work[i]; c.Erasure.Stage == stage && ctx.Err() == nil {
				if failed := step(ctx, c); failed != nil {
					err = failed
					e.setWaiting(c, failed.Error())
				}
			}
		}
	}
	if e.log != "" && !exists {
		for stage := command.StagePending; !stage.Ended(); stage++ {
			each(stage, func(ctx context.Context, c *command.AdvanceDeletion) error {
				return e.record(ctx, c, command.StageAbandoned)
			})
		}
		return err
	}

	each(command.StagePending, e.close)
	each(command.StageClosed, e.wipe)

	// One purge serves all wiped tenants. It targets the oldest index first, so that a stream of
	// deletions cannot keep moving the target.
	var purge reconcile.Purge
	var index uint64
	each(command.StageWiped, func(ctx context.Context, c *command.AdvanceDeletion) error {
		if index == 0 || (purge.Done() && c.Erasure.Index > index) {
			index = c.Erasure.Index
			purge = e.purge(ctx, index)
		}

		if !purge.Done() {
			e.setWaiting(c, purgeWaitsFor(purge))
			return nil
		}

		c.Erasure.Purged = e.server.instant()
		c.Erasure.Replicas, c.Erasure.Former = purge.Members, purge.Former
		return e.record(ctx, c, command.StagePurged)
	})
	return err
}

func purgeWaitsFor(p reconcile.Purge) string {
	if len(p.Members) == 0 {
		return "the log's leader"
	}
	return fmt.Sprintf("replicas %v to replace their files", p.Waiting)
}

func (e eraser) cell() rpc.ErasureServiceClient {
	return e.server.cfg.Dialer.Erasure(e.log, e.leadership.agentsOf(e.log))
}

// close has the cell close the tenant. The record counts are committed before anything is wiped,
// because the cell could not recount after a crash.
func (e eraser) close(ctx context.Context, c *command.AdvanceDeletion) error {
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := e.cell().CloseTenant(call, &pb.CloseTenantRequest{
		Tenant: string(c.Tenant), Epoch: uint64(c.Epoch), Expected: c.Erasure.Expected,
	})
	if err != nil {
		return fmt.Errorf("the cell to close the tenant: %w", err)
	}
	if !resp.GetKnown() {
		return e.record(ctx, c, command.StageAbsent)
	}

	held, erasure := resp.GetRecords(), &c.Erasure
	erasure.Jobs, erasure.Keys = held.GetJobs(), held.GetIdempotencyKeys()
	erasure.Objects, erasure.Bytes = held.GetObjects(), held.GetBytes()
	erasure.Closed = e.server.instant()
	return e.record(ctx, c, command.StageClosed)
}

// wipe removes the tenant's records. It pauses as long as each call took, which leaves the cell's
// log to other tenants at least half of the time.
func (e eraser) wipe(ctx context.Context, c *command.AdvanceDeletion) error {
	req := &pb.WipeTenantRequest{Tenant: string(c.Tenant), Epoch: uint64(c.Epoch)}
	for range wipesPerRound {
		began := time.Now()
		call, cancel := context.WithTimeout(ctx, callTimeout)
		resp, err := e.cell().WipeTenant(call, req)
		cancel()
		if err != nil {
			return fmt.Errorf("the cell to wipe the tenant: %w", err)
		}

		if resp.GetLeft() == 0 {
			c.Erasure.Index = resp.GetIndex()
			return e.record(ctx, c, command.StageWiped)
		}

		e.setWaiting(c, fmt.Sprintf("%d records to be wiped", resp.GetLeft()))
		if err := sleep.For(ctx, time.Since(began)); err != nil {
			return err
		}
	}
	return nil
}

// purge asks every replica of the log once. A replica that does not respond counts as not purged.
func (e eraser) purge(ctx context.Context, index uint64) reconcile.Purge {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	agents := e.server.topology.replicasOf(e.log)
	answers, _ := askAll(agents, func(a state.Agent) (reconcile.PurgeAnswer, error) {
		resp, err := e.server.cfg.Dialer.Purge(a).PurgeLog(ctx, &pb.PurgeLogRequest{Index: index})
		if err != nil {
			e.server.cfg.Log.DebugContext(ctx, "replica not purged",
				"peer", string(a.Name), "error", err)
			return reconcile.PurgeAnswer{Agent: a}, err
		}
		members := wire.Names[command.AgentName](resp.GetMembers())
		return reconcile.PurgeAnswer{Agent: a, Purged: resp.GetPurged(), Members: members}, nil
	})
	return reconcile.JudgePurge(answers)
}

// record commits that c has reached a stage, and updates c.
func (e eraser) record(ctx context.Context, c *command.AdvanceDeletion, stage command.Stage) error {
	next := *c
	next.Erasure.Stage, next.Time = stage, e.server.instant()
	res, err := e.server.proposeInternal(ctx, next)
	if err != nil {
		return fmt.Errorf("the control plane's log: %w", err)
	}
	*c = next
	e.leadership.erasing.Delete(erasureKey{e.log, c.Tenant})
	if res.Deletion.Finished != 0 && !res.Repeated {
		e.server.cfg.Log.InfoContext(ctx, "deletion finished", "tenant", string(c.Tenant))
	}
	return nil
}
