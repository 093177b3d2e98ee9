package controlserver

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/backup/target"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// backupRig backs up the cells east and west into a directory.
type backupRig struct {
	t       *testing.T
	cluster *cluster
	catalog backup.Catalog

	saveTime time.Duration
	breaks   map[cell.ID]int // how many more transfers of a log break off
	saves    map[cell.ID]int // complete transfers
	deposed  bool
}

func withBackups(t *testing.T, test func(*testing.T, *backupRig)) {
	t.Helper()
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("west", 100, nil)
		c.tenantIn("ash", nil)
		c.openCell("east", 100, nil)
		store, err := target.Open("target", t.TempDir(), func(string) string { return "" })
		if err != nil {
			t.Fatal(err)
		}
		test(t, &backupRig{
			t: t, cluster: c, catalog: backup.Catalog{Store: store}, saveTime: 10 * time.Second,
			breaks: map[cell.ID]int{}, saves: map[cell.ID]int{},
		})
	})
}

func (r *backupRig) save(ctx context.Context, id cell.ID, w io.Writer) error {
	if err := sleep.For(ctx, r.saveTime); err != nil {
		return err
	}
	if r.breaks[id] > 0 {
		r.breaks[id]--
		_, err := w.Write([]byte("a part"))
		return errors.Join(err, errors.New("the leader changed"))
	}
	r.saves[id]++
	return consensus.WriteSaved(w, consensus.SavedInfo{}, strings.NewReader(""))
}

func (r *backupRig) confirm(context.Context) error {
	if r.deposed {
		return errNotLeading
	}
	return nil
}

func (r *backupRig) scheduler() *backup.Scheduler {
	const day = 24 * time.Hour
	return backup.NewScheduler(backup.Config{
		Store: r.catalog.Store, Interval: day, Retention: backup.Retention{All: day, Daily: day},
	}, backup.Source{
		View: r.cluster.machine.View, SaveLog: r.save, Now: time.Now, Log: r.cluster.cfg.Log,
		Confirm: r.confirm,
	})
}

// lead runs the schedule for one term, and returns its last status.
func (r *backupRig) lead(term time.Duration) *pb.GetBackupStatusResponse {
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	time.AfterFunc(term, cancel)
	x := r.scheduler()
	x.Run(ctx)
	synctest.Wait() // for the directory's abandoned writes
	return x.Status()
}

func (r *backupRig) files() []string {
	r.t.Helper()
	names, err := r.catalog.Store.List(r.t.Context(), "")
	if err != nil {
		r.t.Fatal(err)
	}
	return names
}

// wantOneBackup checks that the target has one complete backup and nothing else.
func (r *backupRig) wantOneBackup() {
	r.t.Helper()
	all, err := r.catalog.List(r.t.Context())
	if err != nil || len(all) != 1 || !backup.Complete(all[0]) {
		r.t.Fatalf("the backups are %v (error %v), want one that is complete", all, err)
	}

	id := all[0].GetId()
	want := []string{
		id + "/cells/east.snap", id + "/cells/west.snap", id + "/control.snap", id + "/manifest.json",
	}
	if got := r.files(); !slices.Equal(got, want) {
		r.t.Errorf("the target has %v, want %v", got, want)
	}
	for _, f := range all[0].GetFiles() {
		file, err := r.catalog.Open(r.t.Context(), id, f.GetName())
		if err == nil {
			err = errors.Join(backup.Copy(io.Discard, file, f), file.Close())
		}
		if err != nil {
			r.t.Error(err)
		}
	}
}

// oneSnapshotTerm is long enough to save one of the three logs.
const oneSnapshotTerm = 20 * time.Second

func TestBackupOutlastsElections(t *testing.T) {
	withBackups(t, func(t *testing.T, r *backupRig) {
		r.lead(oneSnapshotTerm)
		if got := r.lead(oneSnapshotTerm).GetLastError(); !strings.Contains(got, "interrupted") {
			t.Errorf("the second leader's last error is %q, want the interruption", got)
		}
		if got := r.lead(oneSnapshotTerm).GetLastError(); got != "" {
			t.Errorf("the third leader's last error is %q, want none", got)
		}
		r.wantOneBackup()
	})
}

func TestResumedBackupHasAMovedTenant(t *testing.T) {
	withBackups(t, func(t *testing.T, r *backupRig) {
		r.lead(oneSnapshotTerm)
		c := r.cluster
		_, err := c.propose(c.ctx, command.Assign{
			Tenant: "ash", Cell: "east", Expect: c.machine.View().Homes("ash")[0].Epoch,
			Decision: "moved", Time: c.instant(),
		})
		if err != nil {
			t.Fatal(err)
		}

		r.lead(time.Minute)
		r.wantOneBackup()
		if got := r.saves["east"]; got != 2 {
			t.Errorf("the tenant's new cell was saved %d times, want 2", got)
		}
	})
}

func TestBackupRepeatsOnlyBrokenTransfers(t *testing.T) {
	withBackups(t, func(t *testing.T, r *backupRig) {
		r.breaks["west"], r.breaks[""] = 4, 1
		r.lead(2 * time.Minute)
		r.wantOneBackup()
		if got := r.saves["east"]; got != 1 {
			t.Errorf("the healthy cell was saved %d times, want 1", got)
		}
	})
}

func TestInterruptedManualBackupLeavesNothing(t *testing.T) {
	withBackups(t, func(t *testing.T, r *backupRig) {
		_, err := r.scheduler().Create(t.Context(), func(_, file string, _ int64, _ []byte) error {
			r.deposed = file == backup.ControlFile
			return nil
		})
		if err == nil {
			t.Error("a former leader finished its backup, want an error")
		}
		if got := r.files(); len(got) > 0 {
			t.Errorf("the target has %v, want nothing", got)
		}
	})
}

func TestSupersededBackupIsRemoved(t *testing.T) {
	withBackups(t, func(t *testing.T, r *backupRig) {
		r.lead(oneSnapshotTerm)
		ignore := func(string, string, int64, []byte) error { return nil }
		if _, err := r.scheduler().Create(t.Context(), ignore); err != nil {
			t.Fatal(err)
		}
		r.lead(oneSnapshotTerm)
		r.wantOneBackup()
	})
}

func TestBackupWaitsForSlowSnapshots(t *testing.T) {
	withBackups(t, func(_ *testing.T, r *backupRig) {
		r.saveTime = 21 * time.Minute
		r.lead(90 * time.Minute)
		r.wantOneBackup()
	})
}
