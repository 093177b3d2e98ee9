package consensus

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// Raft never answers a transfer that is still queued when it stops. It chooses at random between
// the transfer and the shutdown, so the test repeats.
func TestCloseLeavesNoTransferWaiting(t *testing.T) {
	for range 12 {
		simulate(t, nil, func(s *sim) {
			leader := s.settle()
			g := leader.group

			// A slow write keeps Raft from taking the transfer until Close has given up on it.
			leader.latency.Store(int64(5 * g.cfg.ElectionTimeout / 2))
			g.raft.Barrier(0)
			synctest.Wait()

			ctx, cancel := context.WithTimeout(s.t.Context(), time.Millisecond)
			defer cancel()
			if g.Transfer(ctx, "") == nil {
				s.t.Fatal("the transfer did not wait for the write")
			}

			s.must(g.Close())
			synctest.Wait()
			if len(g.changes) > 0 {
				s.t.Error("the transfer still waits for Raft, which has stopped")
			}
		})
	}
}
