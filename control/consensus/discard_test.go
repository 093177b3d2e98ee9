package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft-wal/types"
)

// slowFiler pauses before it deletes a file.
type slowFiler struct {
	types.SegmentFiler
	pause func()
}

func (f slowFiler) Delete(baseIndex, id uint64) error {
	f.pause()
	return f.SegmentFiler.Delete(baseIndex, id)
}

func TestCompactionMayOutlastTheWriteDeadline(t *testing.T) {
	cfg := quietConfig(memoryDir(t))
	synctest.Test(t, func(t *testing.T) {
		cfg.SegmentBytes = 64 << 10
		cfg.OnFatal = func(err error) { t.Errorf("the replica stopped: %v", err) }
		g := openGroup(t, cfg, &fakeMachine{})
		defer closeGroup(t, g)
		for range 10 {
			propose(t, g, make([]byte, cfg.SegmentBytes))
		}
		const pause = soleWriteDeadline / 3
		filer := g.files.log.filer
		filer.SegmentFiler = slowFiler{filer.SegmentFiler, func() { time.Sleep(pause) }}

		if err := g.SnapshotNow(t.Context()); err != nil {
			t.Fatal(err)
		}
		propose(t, g, []byte("written while files are deleted"))

		time.Sleep(15 * pause)
		left, err := filer.SegmentFiler.List()
		if err != nil {
			t.Fatal(err)
		}
		if len(left) > 2 {
			t.Errorf("%d segments are left, want at most 2", len(left))
		}
	})
}
