package agent

import (
	"context"
	"path/filepath"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/copies"
	"github.com/fairlead/fairlead/cell/history/recorder"
)

const (
	// archiveDir is below the control plane's log, so the log's lock covers the copies, and they move
	// with the log when a server grows into a cluster.
	archiveDir = "hours"
	// archiveMargin is the disk space that the copies leave to the logs, beyond disk-free-min.
	archiveMargin = 512 << 20
)

// archiveFreeMin returns the free disk space below which no records are copied.
func (p *process) archiveFreeMin() int64 {
	return int64(p.settings.Limits.Disk.DiskFreeMin) + archiveMargin
}

// openArchive returns the control plane's copies of the cells' hourly records.
func openArchive(p *process, logDir string) *recorder.Archive {
	return recorder.OpenArchive(recorder.ArchiveConfig{
		Dir:      filepath.Join(logDir, archiveDir),
		BytesMax: int64(p.settings.Limits.Recorder.CostCopiesBytesMax),
		Free:     func() (int64, error) { return p.settings.system().FreeBytes(logDir) },
		FreeMin:  p.archiveFreeMin(),
	})
}

// OfflineArchive returns the archive of a stopped single server, for a restore to import into. The
// directory of the control plane's log must exist by then.
func OfflineArchive(stateDir string) *recorder.Archive {
	return recorder.OpenArchive(recorder.ArchiveConfig{
		Dir: filepath.Join(stateDir, controlLogDir, archiveDir),
	})
}

// ListHours implements controlserver.HourSource.
func (r *cellRole) ListHours(ctx context.Context, upToNow bool) (copies.Listing, error) {
	if upToNow {
		_, _ = r.server.RecordUpToNow() // fails on a follower, which has nothing to add
		if err := r.recorder.Flush(ctx); err != nil {
			return copies.Listing{}, err
		}
	}
	return r.recorder.Listing(ctx, cell.ID(r.name))
}

// ReadHour implements controlserver.HourSource.
func (r *cellRole) ReadHour(_ context.Context, c copies.Copy) ([]byte, error) {
	return r.recorder.ReadCopy(c)
}

// ListHours implements controlserver.HourSource.
func (r *controlRole) ListHours(context.Context, bool) (copies.Listing, error) {
	held, err := r.archive.Copies()
	return copies.Listing{Copies: held}, err
}

// ReadHour implements controlserver.HourSource.
func (r *controlRole) ReadHour(_ context.Context, c copies.Copy) ([]byte, error) {
	return r.archive.ReadCopy(c)
}
