package reconcile

import (
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement"
)

// Limits on the migrations that the control plane starts automatically.
const (
	// EvacuationsMax limits an evacuating cell's migrations that have not cut over. The cell copies
	// one at a time while the others queue. The limit delays choosing a tenant's target until its
	// turn is near.
	EvacuationsMax = 8
	// retryAfter is the delay before automatically moving a tenant whose migration was aborted. The
	// migration's record has the reason.
	retryAfter = 10 * time.Minute
	// The scan for evacuations reads every tenant, so it is infrequent. Steps are stateless, so it
	// runs during the first seconds of each interval. Steps are at most a second apart.
	evacuationsEvery, scanWindow = 10 * time.Second, 3 * time.Second
)

// Whales configures the handling of tenants that are too large for a pool.
type Whales struct {
	// Auto moves whales to the empty dedicated cells that are labeled for them. It applies until
	// the cluster's autopilot mode is set.
	Auto bool
	// Options configures the migration of a whale to a dedicated cell. The default is
	// [migrate.DefaultOptions]. A return or a rebalancing move has a rollback window of at most a
	// demand hour, so that it frees its source soon.
	Options migrate.Options
}

// WithHour returns the configuration for another length of demand hour. Shorter hours also shorten
// the waits: the cooldown after a move is WhaleHours such hours instead of a day, a whale's
// canary is as short as an evacuated tenant's, and its rollback window is 24 such hours.
func (c Config) WithHour(hour placement.HourLength) Config {
	c.Placement.Hour = hour
	if hour.Length() < placement.HourMax.Length() {
		c.Placement.CoolDown = min(c.Placement.CoolDown, placement.WhaleHours*hour.Length())
		c.Whales.Options.CanaryJobs, c.Whales.Options.CanaryTime = c.Evacuation.CanaryJobs, c.Evacuation.CanaryTime
		c.Whales.Options.RollbackWindow = placement.HoursPerDay * hour.Length()
	}
	return c
}

// evacuationOptions returns the defaults with a shorter canary and rollback window, because tenants
// move one at a time and the cell should empty quickly.
func evacuationOptions() migrate.Options {
	o := migrate.DefaultOptions()
	o.CanaryJobs, o.CanaryTime, o.RollbackWindow = 10, 2*time.Second, time.Hour
	return o
}

// Pending returns the moves that placement must count: all unfinished migrations and those that
// began in the current period. A migrating tenant counts in both cells, because the source must be
// able to take it back.
func Pending(v state.View, now cell.Instant, cfg Config) []placement.Move {
	var moves []placement.Move
	for m := range v.LiveMigrations() {
		moves = append(moves, moveOf(v, m))
	}
	for m := range v.Migrations(0) {
		if now.Sub(m.Created) >= cfg.Placement.MovePeriod {
			break // the newest come first
		}
		if m.Done() {
			moves = append(moves, moveOf(v, m))
		}
	}
	return moves
}

func moveOf(v state.View, m state.Migration) placement.Move {
	return placement.Move{
		Tenant: m.Tenant, Source: m.Source, Target: m.Target, Bytes: bytesOf(v.Profile(m.Tenant)),
		Since: m.Created, Ended: m.Ended, CutOver: cutOver(m),
	}
}

// cutOver reports whether only the rollback window or the cleanup of a migration remains.
func cutOver(m state.Migration) bool {
	return m.State == migrate.CutOver || m.State == migrate.Draining
}

// StartMigration returns the command that starts the migration for a decision, conditional on its
// inputs being unchanged since v. The caller may change any field before proposing it.
func StartMigration(v state.View, d placement.Decision, now cell.Instant) command.StartMigration {
	homes := v.Homes(d.Tenant)
	target, _ := v.Cell(d.Target)
	return command.StartMigration{
		ID: MigrationID(v, d.Tenant), Tenant: d.Tenant, Source: d.Source, Target: d.Target,
		Reason: string(d.Reason), Actor: command.ActorControl,
		Why: line(d.Text), Options: migrate.DefaultOptions(), Order: migrate.DefaultOrder(),
		Expect:           [2]cell.Epoch{homes[0].Epoch, homes[1].Epoch},
		TargetGeneration: d.Generation, Groups: d.Groups, Time: now, Claim: v.IsSpare(target),
	}
}

// MigrationID returns an id for a tenant's migration that is unique to the view v.
func MigrationID(v state.View, tenant cell.TenantID) cell.MigrationID {
	h := fnv.New32a()
	_, _ = h.Write([]byte(tenant)) // writing to a hash never fails
	return cell.MigrationID(fmt.Sprintf("mig-%x-%08x", v.Index(), h.Sum32()))
}

// Hand returns the tenant's shuffle shard in a cell, for a target that placement did not choose.
func Hand(tenant cell.TenantID, c state.Cell) uint64 {
	return placement.Deal(placement.HandSeed(tenant, c.ID), c.Groups, c.Hand)
}

// line collapses text to one line that fits in a migration record.
func line(text string) string { return migrate.Clip(strings.Join(strings.Fields(text), " ")) }

// scanDue reports whether a periodic scan is due.
func scanDue(now cell.Instant, every time.Duration) bool {
	return time.Duration(int64(now)%int64(every)) < scanWindow
}

// mayMoveAgain reports whether the tenant may be moved automatically: it is not migrating, and its
// last migration succeeded or ended at least rest ago.
func mayMoveAgain(v state.View, tenant cell.TenantID, now cell.Instant, rest time.Duration) bool {
	m, ok := v.MigrationOf(tenant)
	return !ok || m.Done() && (m.State == migrate.Released || now.Sub(m.Ended) >= rest)
}

// evacuateCells starts moving tenants out of the cells marked for evacuation.
func evacuateCells(v state.View, o Observed, now cell.Instant, cfg Config) []Action {
	if !scanDue(now, evacuationsEvery) {
		return nil
	}

	actions := endInbound(v, o, now, cfg)
	for c := range v.Cells("") {
		if !c.Evacuating {
			continue
		}
		for _, start := range Evacuations(v, o, now, cfg, c.ID) {
			actions = append(actions, Propose{start})
		}
	}
	return actions
}

// Evacuations returns the migrations to start now to empty a cell, largest tenant first, up to the
// limit including those in progress. It skips tenants that fit in no other cell and those whose
// migration to an open cell was recently aborted.
func Evacuations(v state.View, o Observed, now cell.Instant, cfg Config, id cell.ID) []command.StartMigration {
	home, _ := v.Cell(id)
	remaining := EvacuationsMax
	for m := range v.LiveMigrations() {
		// A migration that is held before its copy must not keep the other tenants in the cell.
		stuck := m.Held != "" && m.State < migrate.Seeding
		if m.Source == id && !cutOver(m) && !stuck {
			remaining--
		}
	}
	remaining = min(remaining, state.MigrationsLiveMax-v.LiveMigrationsCount())
	if remaining <= 0 || home.Tenants == 0 {
		return nil
	}
	plan, err := Snapshot(v, o, now, cfg).Evacuate(id)
	if err != nil { // there is no such cell
		return nil
	}
	var starts []command.StartMigration
	for _, d := range plan.Decisions {
		if len(starts) == remaining {
			break
		}
		if d.Target == "" || !mayMoveAgain(v, d.Tenant, now, retryAfter) && !lostTarget(v, d.Tenant) {
			continue
		}
		start := StartMigration(v, d, now)
		start.Options = cfg.Evacuation
		starts = append(starts, start)
	}
	return starts
}
