package controlserver

import (
	"context"
	"io"
	"io/fs"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/consensus"
)

// writeOnlyStore accepts files and shows none.
type writeOnlyStore struct{}

func (writeOnlyStore) Put(_ context.Context, _ string, r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

func (writeOnlyStore) Open(context.Context, string) (io.ReadCloser, error) {
	return nil, fs.ErrNotExist
}
func (writeOnlyStore) List(context.Context, string) ([]string, error) { return nil, nil }
func (writeOnlyStore) Delete(context.Context, string) error           { return nil }

func TestSlowBackupsDoNotOverlap(t *testing.T) {
	const interval, duration = 20 * time.Second, 30 * time.Second
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("east", 100, nil)
		starts := make(chan time.Time, 100)
		s := c.replica(c.group)
		s.cfg.OnlyCell = "east"
		s.cfg.Backup = backup.Config{Store: writeOnlyStore{}, Interval: interval}
		s.cfg.SaveLocal = func(ctx context.Context, id cell.ID, w io.Writer) error {
			if id != "" {
				starts <- time.Now()
				if err := sleep.For(ctx, duration); err != nil {
					return err
				}
			}
			return consensus.WriteSaved(w, consensus.SavedInfo{}, strings.NewReader(""))
		}
		x := s.newBackupScheduler()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		var schedule sync.WaitGroup
		schedule.Go(func() { x.Run(ctx) })
		first := <-starts
		download, err := x.Download(ctx, backup.FormatMax, func(string, string, int64, []byte) error { return nil })
		if err != nil {
			t.Error(err)
		}
		second := <-starts
		if stamp := download.GetStartTime().AsTime(); second.Sub(first) < duration ||
			!stamp.Equal(second) {
			t.Errorf("backups started at %v and %v, the second with the time %v",
				first, second, stamp)
		}
		third, fourth := <-starts, <-starts
		if third.Sub(second) < duration || fourth.Sub(third) <= duration {
			t.Errorf("after the download at %v, backups started at %v and %v",
				second, third, fourth)
		}
		schedule.Wait()
	})
}
