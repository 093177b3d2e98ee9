package consensus

import (
	"io"
	"testing"
	"time"
)

func (s *sim) commitSized(leader *simReplica, entries, size int) {
	for range entries {
		_, _, err := leader.group.Propose(ledgerEntry(s.number.Add(1), size)).Wait(s.t.Context())
		s.must(err)
	}
}

// backUp commits enough entries for a compaction, and saves the leader's state.
func (s *sim) backUp(leader *simReplica) {
	s.commitSized(leader, 20, 16<<10)
	s.must(leader.group.Save(s.t.Context(), io.Discard))
}

// startSlowInstall returns a follower that has just begun to install a snapshot for 8 seconds.
func (s *sim) startSlowInstall(leader *simReplica) *simReplica {
	id := s.running(leader)[0].id
	s.stop(s.running(leader)[0])
	s.sleep(time.Minute)
	s.backUp(leader)

	follower := s.start(id)
	follower.restoreLatency.Store(int64(8 * time.Second))
	s.await("an install", func() bool { return follower.group.machine.restores.Load() > 0 })
	return follower
}

// compacted reports whether the log has only the usual entries from before its snapshot.
func (r *simReplica) compacted() bool {
	first, err := r.group.files.log.FirstIndex()
	r.sim.must(err)
	return first+r.group.cfg.TrailingLogs >= r.group.Stats().SnapshotIndex
}

func TestFollowerCatchesUpDespiteBackups(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		leader := s.settle()
		follower := s.startSlowInstall(leader)
		for range 6 {
			s.backUp(leader)
			s.sleep(4 * time.Second)
		}

		if got := follower.group.machine.restores.Load(); got != 1 {
			s.t.Fatalf("the follower installed %d snapshots, want 1", got)
		}
		s.checkOutcomes()
	})
}

func TestRetainedEntriesAreDeletedWithoutAnotherSnapshot(t *testing.T) {
	for name, release := range map[string]func(s *sim, leader, follower *simReplica){
		"the follower catches up": func(s *sim, _, _ *simReplica) { s.settle() },
		"the follower falls silent": func(s *sim, leader, follower *simReplica) {
			s.net.set(link{stalled: true}, route{leader.id, follower.id})
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, nil, func(s *sim) {
				leader := s.settle()
				follower := s.startSlowInstall(leader)
				s.backUp(leader)
				if leader.compacted() {
					s.t.Fatal("the leader deleted entries that the follower needs")
				}

				release(s, leader, follower)
				if !s.holdsWithin(15*time.Second, leader.compacted) {
					s.t.Error("the leader still retains the entries")
				}
			})
		})
	}
}

// The link carries about 1 MB a second, so the missed entries exceed one request's timeout.
func TestFollowerCatchesUpOverASlowLink(t *testing.T) {
	configure := func(cfg *Config) { cfg.SegmentBytes, cfg.SnapshotPause = 4<<20, time.Hour }
	simulate(t, configure, func(s *sim) {
		leader := s.settle()
		follower := s.running(leader)[0]
		s.stop(follower)
		s.commitSized(leader, 16, 1000<<10)

		want := leader.group.Stats().LastIndex
		s.net.set(link{delay: 15 * time.Millisecond}, route{leader.id, follower.id})
		follower = s.start(follower.id)
		s.sleep(40 * time.Second)
		if got := follower.group.Stats().LastIndex; got < want {
			s.t.Errorf("the follower's log ends at %d, want at least %d", got, want)
		}
	})
}

// Each round trip carries more entries than a leader has in flight, so a follower gains on it.
func TestCatchUpSendsManyEntriesPerRoundTrip(t *testing.T) {
	const requests, delay = 8, 40 * time.Millisecond
	catchUp := func(delay time.Duration) (took time.Duration) {
		configure := func(cfg *Config) { cfg.SegmentBytes, cfg.SnapshotPause = 4<<20, time.Hour }
		simulate(t, configure, func(s *sim) {
			leader := s.settle()
			follower := s.running(leader)[0]
			s.stop(follower)
			from := leader.group.Stats().LastIndex
			s.commitSized(leader, requests*sentEntriesMax, 200)

			s.net.set(link{delay: delay}, route{follower.id, leader.id})
			follower = s.start(follower.id)
			reach := func(index uint64) time.Time {
				if !s.holdsWithin(5*time.Second, func() bool { return follower.group.Stats().LastIndex >= index }) {
					s.t.Fatalf("the follower does not reach entry %d", index)
				}
				return time.Now()
			}
			began := reach(from + 1)
			took = reach(leader.group.Stats().LastIndex).Sub(began)
			if n := follower.group.machine.restores.Load(); n != 0 {
				s.t.Fatalf("the follower installed %d snapshots instead", n)
			}
		})
		return took
	}

	roundTrips := int((catchUp(delay) - catchUp(0)).Round(delay) / delay)
	t.Logf("%d entries took %d round trips", requests*sentEntriesMax, roundTrips)
	if roundTrips > requests+1 {
		t.Errorf("want at most %d", requests+1)
	}
}

func TestRetainedEntriesAreLimited(t *testing.T) {
	const gib = 1 << 30
	for name, c := range map[string]struct {
		snapshot int64
		space    DiskSpace
		want     int64
	}{
		"a small state":   {1, DiskSpace{Free: 100 * gib}, retainedBytesMin},
		"a large state":   {16 * gib, DiskSpace{Free: 100 * gib}, 64 * gib},
		"a small disk":    {16 * gib, DiskSpace{Free: gib}, gib},
		"a short reserve": {16 * gib, DiskSpace{Free: gib, Missing: 1}, 0},
	} {
		if got := retainedBytesMax(c.snapshot, c.space); got != c.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, c.want)
		}
	}
}
