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

func TestReplicasTakeSnapshotsInTurn(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster(t, func(cfg *Config) { cfg.SnapshotBytes = 64 << 10 }, "a", "b", "c")
		c.size = 4 << 10
		c.await("three different thresholds", func() bool {
			thresholds := map[int64]bool{}
			for _, r := range c.running() {
				thresholds[r.group.Stats().SnapshotAt] = true
			}
			return len(thresholds) == 3
		})
		c.propose(13)
		for want := uint64(1); want <= 3; want++ {
			c.propose(4) // a quarter of SnapshotBytes
			c.await("exactly one more snapshot", func() bool {
				var taken uint64
				for _, r := range c.running() {
					taken += r.group.Stats().Snapshots
				}
				return taken == want
			})
		}
	})
}
