package consensus

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// slowSnapshots is a state machine whose snapshots pause before they are written.
type slowSnapshots struct {
	StateMachine
	pause func()
}

type slowSnapshot struct {
	Snapshot
	pause func()
}

func (m slowSnapshots) Snapshot() (Snapshot, error) {
	inner, err := m.StateMachine.Snapshot()
	return slowSnapshot{inner, m.pause}, err
}

func (s slowSnapshot) WriteTo(w io.Writer) (int64, error) {
	s.pause()
	return s.Snapshot.WriteTo(w)
}

func TestLogDoesNotOutrunItsSnapshots(t *testing.T) {
	const diskBytes, entrySize = 16 << 20, 256 << 10
	cfg := quietConfig(filepath.Join(smallDisk(t, diskBytes), "log"))
	synctest.Test(t, func(t *testing.T) {
		cfg.SegmentBytes = 1 << 20
		cfg.OnFatal = func(err error) { t.Errorf("the replica stopped: %v", err) }
		pause := func() { time.Sleep(time.Second) }
		g := openGroup(t, cfg, slowSnapshots{&fakeMachine{padding: 2 << 20}, pause})
		defer closeGroup(t, g)

		for range 3 * diskBytes / entrySize {
			propose(t, g, make([]byte, entrySize))
		}
	})
}

// Another process fills one follower's disk for a while.
func TestFollowerWithAFullDiskLagsAndRecovers(t *testing.T) {
	disk := smallDisk(t, 16<<20)
	configure := func(cfg *Config) {
		if cfg.ID == "c" {
			cfg.Dir = filepath.Join(disk, "log")
		}
	}
	simulate(t, configure, func(s *sim) {
		leader, follower := s.running()[0], s.running()[2]
		s.elect(leader)
		other := takeFreeSpace(s.t, disk)
		s.await("the leader learns of the full disk", func() bool {
			disks, needed := leader.group.VoterDisks()
			return len(disks) == 2 && needed == 1 && disks["c"].Free == 0
		})

		s.commitSized(leader, 40, 16<<10)
		s.must(os.Remove(other))
		want := leader.group.Stats().LastIndex
		s.await("the follower catches up", func() bool {
			return follower.group.Stats().LastIndex >= want
		})
	})
}

// An election needs writes, for which the reserve has space.
func TestLeaderWithoutAFreeByteHandsOver(t *testing.T) {
	disk := smallDisk(t, 16<<20)
	configure := func(cfg *Config) {
		cfg.FreeMin = 1 << 20
		if cfg.ID == "c" {
			cfg.Dir = filepath.Join(disk, "log")
		}
	}
	simulate(t, configure, func(s *sim) {
		full := s.running()[2]
		s.elect(full)
		takeFreeSpace(s.t, disk)
		s.await("another replica leads", func() bool {
			leader := s.currentLeader()
			return leader != nil && leader != full
		})
		s.commit()
	})
}
