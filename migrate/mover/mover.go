package mover

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// Control gives access to the migration records at the control plane's leader. Its methods may be
// called concurrently.
type Control interface {
	// Record returns a migration, and false for one that is not known.
	Record(id cell.MigrationID) (migrate.Record, bool)
	// Live returns the migrations that have not ended.
	Live() []migrate.Record
	// Changed returns a channel that is closed on the next change to any record.
	Changed() <-chan struct{}
	// Propose applies an event if the migration is at the given generation, and returns the new
	// record. After an error the event may still have been applied; check with Record.
	Propose(ctx context.Context, id cell.MigrationID, generation uint64, e migrate.Event) (migrate.Record, error)
	// Gates evaluates the control plane's gates for a migration, chiefly the target's capacity.
	Gates(ctx context.Context, r migrate.Record) []migrate.Gate
	// SharedWorkers returns [migrate.Observed.SharedWorkers].
	SharedWorkers(r migrate.Record) bool
	// Policies returns the tenant's policy and its organization's, if any, to send to the target.
	Policies(r migrate.Record) (*pb.TenantPromise, *pb.OrganizationPromise, error)
}

// Cells provides clients for the cells.
type Cells interface {
	// Lanes returns a client for a cell's leader. It does not block.
	Lanes(id cell.ID) rpc.LaneServiceClient
}

// Config configures a [Mover]. Control and Cells are required.
type Config struct {
	Control Control
	Cells   Cells
	// Log receives the mover's log. The default is [slog.Default].
	Log *slog.Logger
	// Migrate says how migrations are driven. Zero fields have their defaults.
	Migrate migrate.Config
	// CallMax is the timeout of a call to a cell. The default is 5 s. While a lane is paused, calls
	// end in time to reopen it.
	CallMax time.Duration
	// Fail is an optional failpoint for tests, called before and after each effect. An error ends
	// the driver as if its process had crashed.
	Fail func(ctx context.Context, r migrate.Record, point string) error
}

const callMaxDefault = 5 * time.Second

// Mover drives migrations while this process leads control. Its zero value is not usable: see
// [New].
type Mover struct {
	cfg Config
}

// New returns a mover. It returns an error when something that is required is missing.
func New(cfg Config) (*Mover, error) {
	if cfg.Control == nil || cfg.Cells == nil {
		return nil, errors.New("mover: control and cells are both required")
	}
	cfg.Log = cmp.Or(cfg.Log, slog.Default())
	cfg.CallMax = cmp.Or(cfg.CallMax, callMaxDefault)
	cfg.Migrate = cfg.Migrate.WithDefaults()
	return &Mover{cfg: cfg}, nil
}

// gatherDelay is the delay between a change to the records and the scan that starts and wakes the
// drivers. Each live migration adds gatherEach, which keeps the cost of scanning constant.
const gatherDelay, gatherEach = 20 * time.Millisecond, 200 * time.Microsecond

// Run drives all live migrations until ctx ends, which must happen when the process loses
// leadership. It waits for the drivers and returns ctx's cause. It may be called again, but not
// concurrently.
func (m *Mover) Run(ctx context.Context) error {
	var (
		drivers sync.WaitGroup
		turns   = newConcurrencyLimit(migrate.ActiveMax, migrate.ActiveByCell)
		running = make(map[cell.MigrationID]*driver)
	)
	defer drivers.Wait()
	for {
		changed := m.cfg.Control.Changed()
		maps.DeleteFunc(running, func(_ cell.MigrationID, d *driver) bool { return d.done.Load() })

		gone := maps.Clone(running)
		for _, r := range m.cfg.Control.Live() {
			if d := running[r.ID]; d != nil {
				d.notice(r.Generation)
				delete(gone, r.ID)
				continue
			}
			d := newDriver(m.cfg, turns, r.ID)
			d.noticed, running[r.ID] = r.Generation, d
			drivers.Go(func() { d.run(ctx) })
		}
		for _, d := range gone {
			d.notice(0)
		}

		select {
		case <-changed:
			if err := sleep.For(ctx, gatherDelay+time.Duration(len(running))*gatherEach); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
