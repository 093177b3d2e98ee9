package controlserver

import (
	"errors"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/command"
)

// moveDuring returns a progress function that moves ash to a cell while a file is first written.
func (r *backupRig) moveDuring(file string, to cell.ID) backup.Progress {
	return func(_, name string, _ int64, _ []byte) error {
		c := r.cluster
		if home := c.machine.View().Homes("ash")[0]; name == file && home.Cell != to {
			c.mustPropose(command.Assign{
				Tenant: "ash", Cell: to, Expect: home.Epoch, Decision: "moved", Time: c.instant(),
			})
		}
		return nil
	}
}

// The cells are saved in the order east, west, and ash begins in west.
func TestBackupOfAMovingTenant(t *testing.T) {
	east, west := backup.CellFile("east"), backup.CellFile("west")
	for name, c := range map[string]struct {
		formatMax  uint32
		during     string
		wantSaves  int // of east
		wantFormat uint32
	}{
		"its old cell has it":          {backup.FormatMax, west, 1, backup.FormatSearch},
		"no snapshot has it":           {backup.FormatMax, east, 2, 0},
		"it moves after the last cell": {backup.FormatMax, backup.ControlFile, 1, backup.FormatSearch},
		"for a reader of format 1":     {0, west, 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withBackups(t, func(t *testing.T, r *backupRig) {
				b, err := r.scheduler().Download(t.Context(), c.formatMax, r.moveDuring(c.during, "east"))
				if err != nil || !backup.Complete(b) {
					t.Fatalf("the backup is %v (error %v), want a complete one", b, err)
				}
				if r.saves["east"] != c.wantSaves || b.GetFormat() != c.wantFormat {
					t.Errorf("east was saved %d times for format %d, want %d times and format %d",
						r.saves["east"], b.GetFormat(), c.wantSaves, c.wantFormat)
				}
			})
		})
	}
}

func TestOnlyNewReadersGetABackupOfAMovingTenant(t *testing.T) {
	withBackups(t, func(t *testing.T, r *backupRig) {
		move := r.moveDuring(backup.CellFile("west"), "east")
		for _, moves := range []bool{true, false} {
			b, err := r.scheduler().Create(t.Context(), move)
			if err == nil {
				err = r.catalog.CheckFormat(t.Context(), b.GetId(), backup.FormatMax)
			}
			if err != nil {
				t.Fatal(err)
			}

			err = r.catalog.CheckFormat(t.Context(), b.GetId(), 0)
			if _, rejected := errors.AsType[*cell.FieldError](err); rejected != moves {
				t.Errorf("a reader of format 1 gets %v, and the tenant moved: %t", err, moves)
			}
		}
	})
}

// West breaks off once. While the backup pauses before it tries again, ash returns to west.
func TestBackupOfATenantThatMovesAndReturns(t *testing.T) {
	withBackups(t, func(t *testing.T, r *backupRig) {
		r.breaks["west"] = 1
		time.AfterFunc(2*r.saveTime+time.Second, func() {
			_ = r.moveDuring("", "west")("", "", 0, nil) // it never fails
		})

		b, err := r.scheduler().Download(t.Context(), backup.FormatMax,
			r.moveDuring(backup.CellFile("east"), "east"))
		if err != nil || !backup.Complete(b) {
			t.Errorf("the backup has the gaps %v (error %v), want none", b.GetGaps(), err)
		}
	})
}
