package migrate

import (
	"fmt"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// restorePrefix marks the IDs that restores use in place of a migration ID.
const restorePrefix = "restore-"

// RestoreEmpty is the ID of a restore without data, which opens empty lanes.
const RestoreEmpty cell.MigrationID = restorePrefix + ".empty"

// RestoreID returns the ID for restores from a saved file.
func RestoreID(file string) cell.MigrationID { return cell.MigrationID(restorePrefix + file) }

// IsRestore reports whether id names a restore instead of a migration.
func IsRestore(id cell.MigrationID) bool { return strings.HasPrefix(string(id), restorePrefix) }

// RestoreError says why a tenant is not restored, and what to do.
type RestoreError struct{ Problem, Remedy string }

func (e *RestoreError) Error() string { return e.Problem + ": " + e.Remedy }

func rejectRestore(remedy, format string, args ...any) error {
	return &RestoreError{Problem: fmt.Sprintf(format, args...), Remedy: remedy}
}

// Restore holds the facts that decide whether a tenant may be restored into a cell.
type Restore struct {
	ID     cell.MigrationID
	Target cell.ID
	Saved  cell.Instant
	// Overwrite allows deleting the data in the target's open lanes.
	Overwrite bool
	// Lost is the cell that the operator abandons, if any. Silence is how long it has been
	// unreachable, which must be at least SilenceMin.
	Lost                cell.ID
	Silence, SilenceMin time.Duration

	// The control plane's record of the tenant.
	Known   bool
	Created cell.Instant
	Home    cell.ID // empty for none
	Moving  bool
}

// RestoreLane is one of the tenant's lanes in the target. The zero value means that the target
// never had it.
type RestoreLane struct {
	Mode  cell.Mode
	Epoch cell.Epoch
	Move  cell.Move
	// Used says that it has jobs, keys or objects, or was charged for some.
	Used bool
}

// StagedByRestore reports whether a restore has begun on the lane and has not ended.
func (l RestoreLane) StagedByRestore() bool {
	return l.Mode == cell.ModeStaged && IsRestore(l.Move.Migration)
}

// ClosedByRestore reports whether a restore has closed the lane and not staged it again.
func (l RestoreLane) ClosedByRestore() bool {
	return (l.Mode == cell.ModeFenced || l.Mode == cell.ModeTombstone) && IsRestore(l.Move.Migration)
}

// Check returns a *[RestoreError] if the control plane's records rule out the restore.
func (r *Restore) Check() error {
	switch {
	case !r.Known:
		return rejectRestore("a deleted tenant stays deleted; if the control plane lost its "+
			"state, restore that first",
			"the control plane does not know the tenant")
	case r.ID != RestoreEmpty && r.Created > r.Saved:
		return rejectRestore("restore the control plane first, if its state was lost",
			"the tenant was created after the snapshot, so the saved jobs belong to an earlier "+
				"tenant with that id")
	case r.Moving:
		return rejectRestore(
			"abort or complete its migration first, and wait until the old copy is wiped, which "+
				"takes agent.wipe-delay after a completion; if one of its cells is permanently "+
				"lost, restore that cell with fairlead backup restore --cell, or fairlead cluster "+
				"snapshot restore --lost", "the tenant is being migrated")
	case r.Home == r.Target || r.Home == "":
		return nil
	case r.Home != r.Lost:
		return rejectRestore(
			fmt.Sprintf("if that cell is permanently lost, give --cell %[1]s --into %[2]s to a backup "+
				"restore, or --lost %[1]s to a snapshot restore",
				r.Home, r.Target),
			"the tenant is in %s, where its jobs would also run", r.Home)
	case r.Silence < r.SilenceMin:
		return rejectRestore(fmt.Sprintf("stop its agents permanently, and wait %v", r.SilenceMin),
			"%s may be alive: it has been unreachable for only %v",
			r.Lost, r.Silence.Round(time.Second))
	default:
		return nil
	}
}

// Fill returns the classes whose lanes are to be staged and filled: none when this restore is done.
// It returns a *[RestoreError] when that would overwrite anything but a restore's leftovers.
func (r *Restore) Fill(lanes [2]RestoreLane) ([]cell.Class, error) {
	var fill []cell.Class
	for _, class := range cell.Classes() {
		switch l := lanes[class.Index()]; {
		case r.Overwrite && r.Home == r.Target && l.Mode == cell.ModeOpen, l.ClosedByRestore():
			fill = append(fill, class)
		case r.Opened(l):
			continue
		case l.StagedByRestore(), !l.Used && l.Mode != cell.ModeFenced && l.Mode != cell.ModeStandby:
			fill = append(fill, class)
		case l.Mode == cell.ModeOpen:
			return nil,
				rejectRestore("a restore neither merges nor overwrites; to replace its jobs, "+
					"use fairlead backup restore with --overwrite",
					"the tenant has, or has run, %v jobs in %s", class, r.Target)
		default:
			return nil, rejectRestore("choose another cell",
				"%s holds a copy of the tenant's %v lane from migration %s", r.Target, class, l.Move.Migration)
		}
	}
	return fill, nil
}

// Opened reports whether this restore has filled and opened the lane.
func (r *Restore) Opened(l RestoreLane) bool {
	return r.Home == r.Target && l.Mode == cell.ModeOpen && l.Move.Migration == r.ID
}
