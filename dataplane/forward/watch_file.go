package forward

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/atomicfile"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/dataplane/route"
)

// asideSuffix is appended to the name of an unusable file, which is kept for diagnosis.
const asideSuffix = ".refused"

// load reads the routes file.
func (w *Watcher) load() error {
	if w.cfg.Path == "" {
		return nil
	}

	data, err := os.ReadFile(w.cfg.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("gateway: the routes file: %w", err)
	}

	s, err := route.Decode(data)
	if err == nil && s.Cluster != w.cfg.Cluster {
		err = fmt.Errorf("it belongs to cluster %.40q, but this gateway belongs to %.40q",
			s.Cluster, w.cfg.Cluster)
	}

	if err != nil {
		aside := w.cfg.Path + asideSuffix
		w.log.Error("routes file is unusable; rejecting all calls until the control plane responds",
			"path", w.cfg.Path, "moved_to", aside, "error", err)
		if err := os.Rename(w.cfg.Path, aside); err != nil {
			return fmt.Errorf("gateway: the unused routes file: %w", err)
		}
		return nil
	}

	w.table, w.saved = s.Table, s.Table
	w.heard, w.savedAt = heardOf(s.Heard, time.Now()), s.Heard.Time()
	if w.heard.IsZero() {
		w.log.Error("routes file is dated in the future; rejecting its API keys until the "+
			"control plane responds", "path", w.cfg.Path, "heard", s.Heard.Time())
	}
	return nil
}

// heardOf returns the time of the last contact according to a file. Setting the clock back would
// make stale API keys look fresh, so a time in the future counts as no contact at all.
func heardOf(at cell.Instant, now time.Time) time.Time {
	t := at.Time()
	if t.After(now.Add(clockSlack)) {
		return time.Time{}
	}
	if t.After(now) {
		return now
	}
	return t
}

// persist writes the file as the routes change, and once more when ctx ends.
func (w *Watcher) persist(ctx context.Context) {
	if w.cfg.Path == "" {
		return
	}
	for sleep.For(ctx, saveEvery) == nil {
		w.save(heardEvery)
	}
	w.save(0)
}

// save writes the file if the routes have changed, or if the last contact is more than later after
// the one in the file.
func (w *Watcher) save(later time.Duration) {
	w.mu.Lock()
	table, heard := w.table.Abandon(), w.heard
	due := table.Known() && (w.saved == nil || w.saved.Content() != table.Content() ||
		heard.Sub(w.savedAt) > later)
	w.mu.Unlock()
	if !due {
		return
	}

	data := route.Encode(route.Saved{
		Cluster: w.cfg.Cluster, Heard: cell.InstantOf(heard), Table: table,
	})
	if err := atomicfile.Write(w.cfg.Path, data); err != nil {
		w.log.Error("cannot write the routes file; older routes would be served after a restart",
			"error", err)
		return
	}

	w.mu.Lock()
	w.saved, w.savedAt = table, heard
	w.mu.Unlock()
}
