package consensus

import "testing"

func TestSnapshotRatioBringsSnapshotsForward(t *testing.T) {
	cfg := tempConfig(t)
	cfg.SnapshotBytes, cfg.SnapshotRatio = 16<<10, 4
	g := openGroup(t, cfg, &fakeMachine{padding: 256 << 10})
	defer closeGroup(t, g)
	propose(t, g, make([]byte, 16<<10))
	stats := awaitStats(t, g, "a snapshot", func(s Stats) bool { return s.Snapshots == 1 })
	if stats.SnapshotAt != stats.SnapshotBytes/4 {
		t.Fatalf("%+v", stats)
	}
	propose(t, g, make([]byte, stats.SnapshotAt))
	awaitStats(t, g, "a second snapshot", func(s Stats) bool { return s.Snapshots == 2 })
}
