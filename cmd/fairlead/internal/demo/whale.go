package demo

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// The cells and tenants of the whale demo.
const (
	poolCell  = "pool"
	whaleCell = "whale-home"
	whaleName = "whale"
)

// whaleBlueprint returns a cluster with a pooled cell and a spare.
func whaleBlueprint() blueprint {
	return blueprint{
		title: "A whale in a pool, on this machine: 3 control agents, the cell pool, " +
			"the spare whale-home, and a gateway.",
		control: []string{
			"FAIRLEAD_AGENT_DEMAND_HOUR=" + demandHour.String(), "FAIRLEAD_AGENT_WHALES_RETURN_DAYS=1",
			"FAIRLEAD_AGENT_FLEET_INTERVAL=1s",
		},
		cells: map[string]int{poolCell: 1, whaleCell: 1}, dedicated: whaleCell,
		attempts: 1, // so that every error is seen
		tenants:  []Tenant{{Name: whaleName}, {Name: "acme"}, {Name: "globex"}, {Name: "initech"}},
		script:   (*clusterDemo).moveWhale,
	}
}

// The demo's workload, which is small enough to run on two CPU cores.
const (
	whaleService  = 200 * time.Millisecond // the duration of each job
	fleetWorkers  = 8
	fleetSlots    = 2                      // of each worker
	neighbourPace = 250 * time.Millisecond // between a neighbor's jobs
	whalePace     = 250 * time.Millisecond // between the whale's jobs, which alternate classes
	shrunkPace    = time.Second            // after the flood: under a tenth of the pool's jobs
	readPace      = 250 * time.Millisecond // between the whale's reads of its own jobs
	floodBacklog  = 300                    // the unfinished jobs that the whale's flood maintains
	floodStep     = 50                     // the jobs that it adds at a time, in each class
)

// The demo's timing. Each maximum is several times the usual time.
const (
	quietTime  = 3 * time.Second  // before the flood
	afterTime  = 10 * time.Second // the flood continues after the migration
	detectMax  = 2 * time.Minute  // until the control plane starts the migration
	detectPoll = time.Second      // between polls of placement
	moveMax    = 2 * time.Minute
	movePoll   = 100 * time.Millisecond
	returnMax  = 4 * time.Minute // from the end of the flood until the spare is free
	whaleDrain = time.Minute
	verifyPoll = 500 * time.Millisecond
)

// cellCapacity is each cell's declared capacity. It exceeds what the fleet can do, for two reasons.
// With such short hours, the p95 covers windows shorter than a job, so jobs that start together
// look like many more. And while a tenant's classes are in two cells, it is counted with its peak
// in each.
const cellCapacity = 6 * fleetWorkers * fleetSlots

// demandHour shortens an hour of measured demand, so that the demo does not take a real day.
const demandHour = time.Second

// whaleDemo is one run of the whale demo.
type whaleDemo struct {
	*clusterDemo
	cells      rpc.CellServiceClient
	placement  rpc.PlacementServiceClient
	migrations rpc.MigrationServiceClient

	// The migration that showMigration last saw, and the step and failing gates that it last logged.
	seen           *pb.Migration
	shown, blocked string
}

// moveWhale has a tenant flood its pooled cell, migrate to a spare, and return once it has shrunk.
func (d *clusterDemo) moveWhale(ctx context.Context) (Report, error) {
	w := &whaleDemo{clusterDemo: d}
	r := &whaleReport{clusterReport: d.report("--whale",
		"migrate status --tenant "+whaleName, "cluster autopilot", "placement show",
		"placement explain "+whaleName+" --now", "cluster peers", "status")}
	if err := w.prepareCells(ctx); err != nil {
		return nil, err
	}

	script := func(pace context.Context, load *sync.WaitGroup) error {
		return w.floodAndMove(ctx, pace, load, r)
	}
	if err := w.underLoad(ctx, script); err != nil {
		return nil, err
	}

	r.Migration.LongestCall = w.tenants[whaleTenant].tally(time.Now()).Longest
	return r, w.verify(ctx, r)
}

// prepareCells gives both cells a tested capacity, and starts one fleet of workers for them.
func (w *whaleDemo) prepareCells(ctx context.Context) error {
	conn := w.cluster.conn
	w.cells = rpc.NewCellServiceClient(conn.HTTP, conn.URL, conn.Options...)
	w.placement = rpc.NewPlacementServiceClient(conn.HTTP, conn.URL, conn.Options...)
	w.migrations = rpc.NewMigrationServiceClient(conn.HTTP, conn.URL, conn.Options...)
	if err := w.checkInPool(ctx); err != nil {
		return err
	}

	for _, name := range []string{poolCell, whaleCell} {
		req := &pb.UpdateCellRequest{
			Name: name, Capacity: &pb.Load{Compute: cellCapacity, Jobs: 100_000, Bytes: 1 << 30},
		}
		if _, err := call(ctx, w.cells.UpdateCell, req); err != nil {
			return fmt.Errorf("setting the capacity of %s: %w", name, err)
		}
	}

	for i := range fleetWorkers {
		if err := w.work(ctx, fmt.Sprint("worker-", i+1)); err != nil {
			return err
		}
	}
	return nil
}

// checkInPool returns an error unless the whale is in the pool. In a reused directory it may
// have moved.
func (w *whaleDemo) checkInPool(ctx context.Context) error {
	req := &pb.ShowPlacementRequest{Tenant: whaleName}
	resp, err := call(ctx, w.placement.ShowPlacement, req)
	if err != nil {
		return fmt.Errorf("finding the whale's cell: %w", err)
	}
	for _, as := range resp.GetAssignments() {
		if as.GetCell() != poolCell {
			return fmt.Errorf("the whale is already in %s: use --dir with a new folder",
				as.GetCell())
		}
	}
	return nil
}

// call makes an operator's call with a timeout, and retries transient errors.
func call[Req, Resp any](
	ctx context.Context, rpc func(context.Context, *Req) (*Resp, error), req *Req,
) (*Resp, error) {
	const tries = 5
	for try := 1; ; try++ {
		once, cancel := context.WithTimeout(ctx, callTimeout)
		resp, err := rpc(once, req)
		cancel()
		if err == nil || try == tries || !client.Transient(client.AsError(err)) {
			return resp, err
		}
		if err := client.Pause(ctx, returnPoll); err != nil {
			return nil, err
		}
	}
}

// work starts a floating worker. It runs in this process, so that each job's start time and
// number of runs are known exactly.
func (w *whaleDemo) work(ctx context.Context, name string) error {
	reg := worker.NewRegistry()
	if err := reg.Add(operationEcho, w.ledger.handle); err != nil {
		return err
	}

	settings, err := w.cluster.ClientConfig(w.cluster.keyFile("worker"))
	if err != nil {
		return err
	}

	one, err := worker.New(worker.Config{
		Client: settings, Name: name, Slots: fleetSlots, DrainTimeout: -1,
		StopGrace: callTimeout, Logger: slog.New(slog.DiscardHandler),
	}, reg)
	if err != nil {
		return err
	}

	w.cluster.workers.Go(func() {
		if err := one.Run(ctx); err != nil && ctx.Err() == nil {
			w.cluster.group.Abort(fmt.Errorf("%s: %w", name, err))
		}
	})
	return nil
}

// floodAndMove keeps all tenants submitting while the whale floods, is migrated, shrinks and
// returns.
func (w *whaleDemo) floodAndMove(
	ctx, pace context.Context, load *sync.WaitGroup, r *whaleReport,
) error {
	for _, a := range w.tenants[1:] {
		load.Go(func() { a.steadily(ctx, pace, neighbourPace, cell.ClassInteractive) })
	}

	w.logf("three neighbors in %s each submit %d jobs per second",
		poolCell, time.Second/neighbourPace)
	if err := client.Pause(ctx, quietTime); err != nil {
		return err
	}

	whale := w.tenants[whaleTenant]
	w.ledger.mark(markFlood)
	flooding, shrink := context.WithCancel(pace)
	defer shrink()

	load.Go(func() { whale.keepFlooding(ctx, flooding) })
	load.Go(func() {
		whale.steadily(ctx, flooding, whalePace, cell.ClassInteractive, cell.ClassBatch)
	})
	load.Go(func() { whale.read(ctx, pace) })
	w.logf("this demo shortens an hour of measured demand to %v, so that the whale is "+
		"detected while you watch", demandHour)
	w.logf("the whale keeps a backlog of %d jobs", floodBacklog)
	if err := w.move(ctx, r); err != nil {
		return err
	}

	w.ledger.mark(markMoved)
	if err := client.Pause(ctx, afterTime); err != nil {
		return err
	}

	w.ledger.mark(markEnd)
	shrink()
	if !r.Moved() {
		return nil
	}

	load.Go(func() { whale.steadily(ctx, pace, shrunkPace, cell.ClassInteractive, cell.ClassBatch) })
	w.logf("the whale shrinks to one job per second; it returns after a whole quiet day, "+
		"which lasts %v here", placement.HoursPerDay*demandHour)
	return w.awaitReturn(ctx, r)
}

// move waits until the control plane detects the whale, and follows the migration. A migration that
// times out or ends differently is not an error; the report shows it.
func (w *whaleDemo) move(ctx context.Context, r *whaleReport) error {
	if err := w.detect(ctx, r); err != nil {
		return err
	}
	began := time.Now()
	w.ledger.mark(markDetected)
	err := w.follow(ctx, r)
	r.Migration.Took = traffic.Millis(time.Since(began))
	r.Migration.describe(r.migration)
	return err
}

// errSlow is the cause when a migration takes too long.
var errSlow = fmt.Errorf("the migration did not finish within %v", moveMax)

// follow shows the migration until the whale is served by its own cell, the migration ends
// differently, or it times out.
func (w *whaleDemo) follow(ctx context.Context, r *whaleReport) error {
	ctx, cancel := context.WithTimeoutCause(ctx, moveMax, errSlow)
	defer cancel()
	for {
		m := r.migration
		w.showMigration("migration", m)
		if moveview.Served(m) || moveview.Ended(m) {
			return nil
		}

		var resp *pb.GetMigrationResponse
		err := client.Pause(ctx, movePoll)
		if err == nil {
			req := &pb.GetMigrationRequest{Id: m.GetId()}
			resp, err = call(ctx, w.migrations.GetMigration, req)
		}

		if errors.Is(context.Cause(ctx), errSlow) {
			w.logf("%s", errSlow.Error())
			return nil
		}

		if err != nil {
			return fmt.Errorf("following the migration: %w", err)
		}
		r.migration = resp.GetMigration()
	}
}

// showMigration draws a migration, and logs its steps and its failing gates.
func (w *whaleDemo) showMigration(name string, m *pb.Migration) {
	w.update(func() { w.drawn = moveview.Lines(time.Now(), m) })

	if w.seen.GetId() != m.GetId() {
		w.seen = nil // the first poll may have missed some steps
	}
	for _, e := range moveview.Log(time.Now(), w.seen, m) {
		if e.Step != w.shown {
			w.shown = e.Step
			w.logf("%s: %s", name, e.Step)
		}
	}
	if held := m.GetHeld(); held != "" && held != w.seen.GetHeld() {
		w.logf("%s: held: %s", name, held)
	}
	w.seen = m

	text, gates := moveview.Blocked(m)
	if gates != w.blocked && gates != "" {
		w.logf("not yet: %s", text)
	}
	w.blocked = gates
}

// verify waits until every accepted job has finished or the wait times out, and then counts.
// Missing jobs are not an error here; the report shows them as lost.
func (w *whaleDemo) verify(ctx context.Context, r *whaleReport) error {
	late := launch.Until(ctx, whaleDrain, verifyPoll, func(ctx context.Context) error {
		if w.ledger.missing() > 0 || w.count(ctx, r) != nil || r.Migration.Lost > 0 {
			return errors.New("jobs are missing")
		}
		return nil
	})
	if late != nil {
		return w.count(ctx, r)
	}
	return nil
}

// count lists every tenant's jobs, and compares them with the ledger.
func (w *whaleDemo) count(ctx context.Context, r *whaleReport) error {
	var all []*pb.Job
	for _, a := range w.tenants {
		jobs, err := a.list(ctx)
		if err != nil {
			return fmt.Errorf("the jobs of %s: %w", a.tenant.Name, err)
		}
		all = append(all, jobs...)
	}
	r.count(w.ledger, all)
	return nil
}
