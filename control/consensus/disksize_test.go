package consensus

import (
	"testing"
	"time"
)

// setDiskSize replaces the measured size of a replica's disk.
func setDiskSize(r *simReplica, bytes int64) {
	d := &r.group.disks
	d.mu.Lock()
	defer d.mu.Unlock()
	d.own, d.measured = bytes, time.Now().Add(time.Hour)
}

func TestUnequalDisks(t *testing.T) {
	const smallest = 1 << 20
	simulate(t, nil, func(s *sim) {
		followers := s.running(s.settle())
		small, large := followers[0], followers[1]
		check := func(when string, want int64, replicas ...*simReplica) {
			s.sleep(3 * reportTimeout)
			for _, r := range replicas {
				if got := r.group.SmallestDisk(); got != want {
					s.t.Errorf("%s, %s reports %d bytes, want %d", when, r.id, got, want)
				}
			}
		}
		setDiskSize(small, smallest)
		check("with all voters", smallest, s.running()...)
		s.stop(small)
		check("while the smallest is down", smallest, s.running()...)
		s.stop(large)
		check("after a restart without the smallest", 0, s.start(large.id))
	})
}
