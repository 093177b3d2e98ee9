package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/copies"
	"github.com/fairlead/fairlead/cell/lib/atomicfile"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/backup/target"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/control/restore"
	"github.com/fairlead/fairlead/control/state"
)

// restoringFile exists in a state directory while a restore writes to it.
const restoringFile = "restoring"

// identityFiles lists the files of a single server that its backups include, so that clients trust
// the restored server.
func identityFiles() []string { return []string{"tls/ca.crt", "tls/ca.key", "tls/gossip.keys"} }

// scheduleBackups copies the operator's settings into cfg.
func scheduleBackups(cfg *backup.Config, b agentconfig.Backup, system System) (err error) {
	cfg.Target, cfg.Interval, cfg.BytesPerSecond = b.Target, b.Interval, int64(b.Rate)
	cfg.Retention = backup.Retention{All: b.KeepAll, Daily: b.Retention}
	if b.Target != "" {
		cfg.Store, err = target.OpenVia("backup.target", b.Target, system.Getenv, system.DialContext)
	}
	return err
}

// saveLog implements controlserver.Config.SaveLocal.
func (a *Agent) saveLog(ctx context.Context, id cell.ID, w io.Writer) error {
	if id == "" {
		return a.control.log.Save(ctx, w)
	}
	return a.cell.log.Save(ctx, w)
}

// readIdentity implements backup.Config.Files.
func (a *Agent) readIdentity() (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, name := range identityFiles() {
		data, err := os.ReadFile(filepath.Join(a.dir, name))
		if err == nil {
			files[name] = data
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return files, nil
}

// checkRestored returns an error if a restore into the directory was interrupted.
func checkRestored(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, restoringFile)); err != nil {
		return nil //nolint:nilerr // opening the logs reports an unreadable directory
	}
	return cell.Invalidf("dir", "run the same fairlead backup restore command again",
		"holds an unfinished restore")
}

// Backup is the verified content of a single server's backup.
type Backup struct {
	Started               time.Time
	ControlInfo, CellInfo consensus.SavedInfo
	Control               *state.State
	Cell                  io.Reader
	CellIndex             *restore.Snapshot
	Files                 map[string][]byte // by name in the backup
	// Hours calls add for each cost and SLO record.
	Hours func(add func(name string, data []byte) error) error
}

// CheckRestorable returns an error if a restore would overwrite a server's state in dir.
func CheckRestorable(dir string) error {
	if checkRestored(dir) != nil {
		return nil //nolint:nilerr // an unfinished restore starts over
	}
	for _, log := range []string{controlLogDir, cellName, cellLogDir} {
		if _, err := os.Stat(filepath.Join(dir, log)); err == nil {
			return cell.Invalidf("--dir",
				"give an empty directory, or stop the server and move this one away",
				"is %s, which already holds a server's state", dir)
		}
	}
	return nil
}

// Restore creates a single server's state in dir, on hold unless resume is set. If it is interrupted,
// no server starts on the directory until it has been repeated.
func Restore(ctx context.Context, dir string, b Backup, resume bool) error {
	marker := filepath.Join(dir, restoringFile)
	if err := errors.Join(CheckRestorable(dir), atomicfile.MakeDir(dir)); err != nil {
		return err
	}
	if err := identity.WritePublic(marker, []byte("A restore has not finished.\n")); err != nil {
		return err
	}

	seed := func(
		log, id string, info consensus.SavedInfo, write func(io.Writer) (int64, error), entries ...[]byte,
	) error {
		cfg := consensus.DefaultConfig(filepath.Join(dir, log), id)
		cfg.Logger = slog.New(slog.DiscardHandler)
		if err := os.RemoveAll(cfg.Dir); err != nil {
			return err
		}
		return consensus.Seed(cfg, info, func(w io.Writer) error {
			_, err := write(w)
			return err
		}, entries...)
	}

	// The cell was saved first, so it may have a tenant that the control plane takes for erased.
	b.Control.RepeatErasures(cellName, cell.InstantOf(b.Started))

	// The new history begins after the backup even if this machine's clock is behind.
	r := tenancy.Restore{
		Saved: b.CellIndex.LogTime(), At: max(cell.InstantOf(time.Now()), cell.InstantOf(b.Started)+1),
	}
	b.Control.MarkRestored(r.At)
	b.Control.RecordRestore(r, resume)
	if err := seed(controlLogDir, localControlID, b.ControlInfo, b.Control.View().WriteTo); err != nil {
		return err
	}

	// The cell always starts on hold, to fail its at-most-once jobs. With resume, the control plane's
	// first policies lift that hold.
	copyCell := func(w io.Writer) (int64, error) { return io.Copy(w, b.Cell) }
	holds := b.CellIndex.HoldEntries(r)
	if err := seed(cellName, localCellID, b.CellInfo, copyCell, holds...); err != nil {
		return err
	}
	if err := restoreHours(ctx, dir, b); err != nil {
		return err
	}
	if err := writeIdentity(dir, b.Files); err != nil {
		return err
	}
	if err := os.Remove(marker); err != nil {
		return err
	}
	return atomicfile.MakeDir(filepath.Join(dir, cellName)) // which syncs the marker's removal
}

func restoreHours(ctx context.Context, dir string, b Backup) error {
	archive := OfflineArchive(dir)
	return b.Hours(func(name string, data []byte) error {
		c, ok := copies.Parse(name)
		if !ok {
			return fmt.Errorf("this release cannot read the cost and SLO record %q", name)
		}
		return archive.Import(ctx, c, data)
	})
}

func writeIdentity(dir string, files map[string][]byte) error {
	for _, name := range identityFiles() {
		path, write := filepath.Join(dir, name), identity.WriteSecret
		if files[name] == nil {
			continue
		}
		if filepath.Ext(name) == ".crt" {
			write = identity.WritePublic
		}
		if err := errors.Join(atomicfile.MakeDir(filepath.Dir(path)), write(path, files[name])); err != nil {
			return err
		}
	}
	return nil
}
