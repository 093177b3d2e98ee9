package migrate_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/migrate"
)

func TestRestoreCheck(t *testing.T) {
	type restore = migrate.Restore
	for name, c := range map[string]struct {
		change func(*restore)
		want   string
	}{
		"from a lost cell": {func(*restore) {}, "<nil>"},
		"into its home":    {func(r *restore) { r.Home, r.Lost = "b", "" }, "<nil>"},
		"without a home":   {func(r *restore) { r.Home, r.Lost = "", "" }, "<nil>"},
		"deleted":          {func(r *restore) { r.Known = false }, "does not know the tenant"},
		"created again":    {func(r *restore) { r.Created = 11 }, "created after"},
		"new, and empty": {
			func(r *restore) { r.Created, r.ID = 11, migrate.RestoreEmpty }, "<nil>",
		},
		"moving":             {func(r *restore) { r.Moving = true }, "being migrated"},
		"moving, cell lost":  {func(r *restore) { r.Moving = true }, "backup restore --cell"},
		"no --lost flag":     {func(r *restore) { r.Lost = "" }, "--lost a"},
		"has moved on since": {func(r *restore) { r.Home = "c" }, "the tenant is in c"},
		"heard of":           {func(r *restore) { r.Silence = time.Second }, "may be alive"},
	} {
		r := restore{
			ID: migrate.RestoreID("f"), Target: "b", Saved: 10, Lost: "a", Silence: time.Minute,
			SilenceMin: time.Minute, Known: true, Created: 10, Home: "a",
		}
		c.change(&r)
		if got := fmt.Sprint(r.Check()); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %q", name, got, c.want)
		}
	}
}

func TestRestoreFill(t *testing.T) {
	r := migrate.Restore{ID: migrate.RestoreID("f"), Target: "b", Home: "b"}
	lane := func(mode cell.Mode, by cell.MigrationID, used bool) migrate.RestoreLane {
		return migrate.RestoreLane{
			Mode: mode, Move: cell.Move{Migration: by, Attempt: 1}, Used: used,
		}
	}
	done, other := lane(cell.ModeOpen, r.ID, true), migrate.RestoreID("g")
	for name, c := range map[string]struct {
		lanes [2]migrate.RestoreLane
		want  string
	}{
		"new":  {want: "[interactive batch]"},
		"done": {[2]migrate.RestoreLane{done, done}, "[] <nil>"},
		"half opened": {
			[2]migrate.RestoreLane{done, lane(cell.ModeStaged, r.ID, true)}, "[batch]",
		},
		"another's try": {
			[2]migrate.RestoreLane{lane(cell.ModeStaged, other, true)}, "[interactive batch]",
		},
		"another's done":  {[2]migrate.RestoreLane{lane(cell.ModeOpen, other, true)}, "has run"},
		"one lane in use": {[2]migrate.RestoreLane{1: {Used: true}}, "batch jobs in b"},
		"a migration's": {
			[2]migrate.RestoreLane{lane(cell.ModeStaged, "m", true)}, "holds a copy",
		},
		"on standby": {
			[2]migrate.RestoreLane{lane(cell.ModeStandby, "m", false)}, "holds a copy",
		},
		"left, and wiped": {
			[2]migrate.RestoreLane{lane(cell.ModeTombstone, "m", false)}, "[interactive batch]",
		},
	} {
		if got := fmt.Sprintln(r.Fill(c.lanes)); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %q", name, got, c.want)
		}
	}
}
