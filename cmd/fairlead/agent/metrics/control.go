package metrics

import (
	"iter"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement/fleet"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// unplacedMax caps the count of unplaced tenants, to keep a scrape short.
const unplacedMax = 1000

// Control is the source of a control plane replica's metrics.
type Control struct {
	Log  func() Log
	View func() ControlView
	// Health returns nil unless the replica leads.
	Health func() *pb.Health
	// KeyRejections may be nil.
	KeyRejections func() map[controlserver.KeyFailure]int64
	// Healing may be nil.
	Healing func() (groups []controlserver.GroupHealth, standbys int)
	// Survey returns nil until the leader's autopilot has surveyed the cluster.
	Survey func() *reconcile.Survey
	// Backups returns nil if no backups are scheduled. It may be nil.
	Backups func() *pb.GetBackupStatusResponse
	// Fleet returns the floating workers and their moves, or nil if they are unknown.
	Fleet func() (*fleet.Status, int64)
	// Copies may be nil.
	Copies func() controlserver.CostCopies
}

// ControlView is the part of the control plane's state that metrics are read from.
type ControlView interface {
	TenantsLen() int
	Recovery() state.Recovery
	HoldsLen() int
	Unplaced(after cell.TenantID) iter.Seq[state.Tenant]
	Cells(after cell.ID) iter.Seq[state.Cell]
	LiveMigrations() iter.Seq[state.Migration]
}

func (c *Control) write(w writer) {
	if c.Copies != nil {
		writeCostCopies(w, c.Copies())
	}

	// Only the leader describes the cluster, so that a sum over agents counts everything once.
	if !writeLog(w.with("cell", "").with("log", "control"), c.Log()) {
		return
	}
	if h := c.Health(); h != nil {
		writeHealth(w.with("cell", ""), h)
	}
	if c.KeyRejections != nil {
		writeKeyRejections(w, c.KeyRejections())
	}

	view := c.View()
	w.gauge("fairlead_control_tenants", float64(view.TenantsLen()), "Tenants in the cluster.")
	unplaced := 0
	for range view.Unplaced("") {
		unplaced++
		if unplaced == unplacedMax {
			break
		}
	}

	w.gauge("fairlead_control_tenants_unplaced", float64(unplaced),
		"Tenants without a cell, counted up to 1,000.")
	w.flag("fairlead_control_recovering", view.Recovery().Active,
		"1 while a restored control plane waits for cells to report their tenants.")
	w.gauge("fairlead_control_tenants_held", float64(view.HoldsLen()),
		"Tenants that are held for the operator's decision after a restore.")
	cells := 0
	for record := range view.Cells("") {
		cells++
		if cells > SeriesMax {
			break
		}
		w.with("cell", string(record.ID)).gauge("fairlead_control_cell_tenants",
			float64(record.Tenants), "Tenants that are assigned to the cell.")
	}

	writeMigrations(w, view)
	c.writeHealing(w)
	if survey := c.Survey(); survey != nil {
		writeAutopilot(w, survey)
	}

	if c.Fleet != nil {
		status, moves := c.Fleet()
		writeFleet(w, status, moves)
	}

	if c.Backups != nil {
		writeBackups(w, c.Backups())
	}
}

func writeCostCopies(w writer, copies controlserver.CostCopies) {
	w.gauge("fairlead_cost_copies_bytes", float64(copies.Bytes),
		"Size of this control agent's copies of the cost and SLO records.")
	w.gauge("fairlead_cost_copies_limit_bytes", float64(copies.BytesMax),
		"The setting cost-copies-bytes-max, beyond which hours are evicted.")
	w.flag("fairlead_cost_copies_failing", copies.Failure != nil,
		"1 if this control agent cannot copy or keep all cost and SLO records.")
}

func writeBackups(w writer, status *pb.GetBackupStatusResponse) {
	if status == nil {
		return
	}
	w.gauge("fairlead_backup_age_seconds", status.GetAge().AsDuration().Seconds(),
		"Age of the newest complete backup or, without one, of the control plane's leadership.")
	w.gauge("fairlead_backup_interval_seconds", status.GetInterval().AsDuration().Seconds(),
		"Configured time between backups.")
	w.flag("fairlead_backup_failing", status.GetLastError() != "",
		"1 if the latest backup failed or lacks a cell.")
}

func writeMigrations(w writer, view ControlView) {
	byState, held, oldest := map[migrate.State]int{}, 0, time.Duration(0)
	for m := range view.LiveMigrations() {
		byState[m.State]++
		oldest = max(oldest, time.Since(m.Created.Time()))
		if m.Held != "" {
			held++
		}
	}

	for s := migrate.Declared; s <= migrate.RolledBack; s++ {
		w.with("state", s.String()).gauge("fairlead_migrations", float64(byState[s]),
			"Migrations in progress.")
	}

	w.gauge("fairlead_migrations_held", float64(held), "Migrations that are held.")
	w.gauge("fairlead_migrations_oldest_seconds", oldest.Seconds(),
		"Age of the oldest migration in progress.")
}

func writeAutopilot(w writer, s *reconcile.Survey) {
	modes, whales := map[command.Autopilot]float64{s.Mode: 1}, map[reconcile.WhaleState]float64{}
	for mode := command.AutopilotOff; mode <= command.AutopilotOn; mode++ {
		w.with("mode", mode.String()).gauge("fairlead_autopilot_mode", modes[mode],
			"1 for the autopilot's current mode.")
	}

	for _, whale := range s.Whales {
		whales[whale.State]++
	}

	for _, stage := range reconcile.WhaleStates() {
		w.with("state", string(stage)).gauge("fairlead_whales", whales[stage],
			"Tenants that are too large for a pooled cell, or have left one for that reason.")
	}

	w.gauge("fairlead_spare_cells", float64(len(s.Spares)), "Spare cells that can take a whale.")
	w.gauge("fairlead_autopilot_proposals", float64(len(s.Proposals)),
		"Migrations that the autopilot proposes and has not started.")
}

func writeKeyRejections(w writer, totals map[controlserver.KeyFailure]int64) {
	for failure, n := range totals {
		owner := "tenant"
		if failure.Platform {
			owner = "platform"
		}

		w.with("owner", owner).with("reason", failure.Reason).counter(
			"fairlead_api_key_rejections_total", float64(n),
			"Calls that all gateways rejected because a known API key had expired, was revoked, "+
				"or lacked the scope to submit or to work.")
	}
}

func (c *Control) writeHealing(w writer) {
	groups, standbys := []controlserver.GroupHealth(nil), 0
	if c.Healing != nil {
		groups, standbys = c.Healing()
	}
	missing := 0
	for _, g := range groups {
		missing += g.Missing
	}
	w.gauge("fairlead_control_standbys", float64(standbys), "Standby agents that are running.")
	w.gauge("fairlead_control_voters_missing", float64(missing),
		"Voters that are absent or unresponsive, in all Raft groups that have a leader.")
}
