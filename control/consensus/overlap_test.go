package consensus

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// holdWrites blocks a replica's log writes until the returned function is called.
func holdWrites(r *replica) (release func()) {
	hang := make(chan struct{})
	r.disk.set(nil, hang)
	return func() {
		r.disk.set(nil, nil)
		close(hang)
	}
}

// A majority that lacks the leader has the entry, and still it is not committed.
func TestEntryIsSentDuringLeadersWriteAndCommittedAfterIt(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		for _, ids := range [][]string{{"a", "b"}, {"a", "b", "c"}} {
			c := newCluster(t, nil, ids...)
			acked := c.propose(3)
			c.converge(acked)
			leader := c.leader()
			before := leader.group.Stats()
			release := holdWrites(leader)
			number := c.number.Add(1)
			p := leader.group.Propose(ledgerEntry(number, c.size))
			c.await("all followers have responded with the entry", func() bool {
				for _, r := range c.running() {
					got, _ := leader.group.network.contact(r.group.files.owner)
					if r != leader && got.lastIndex <= before.LastIndex {
						now := leader.group.Stats() // a starved machine may cause an election
						return !now.Leader || now.Term != before.Term
					}
				}
				return true
			})
			// A round of heartbeats gives Raft the time to commit.
			if leader.group.Verify(t.Context()) == nil {
				if got := leader.group.Stats().CommitIndex; got > before.LastIndex {
					t.Errorf("%d voters: entry %d was committed before the leader had it",
						len(ids), got)
				}
			}
			release()
			if _, _, err := p.Wait(t.Context()); err == nil {
				acked = append(acked, number)
			}
			c.converge(acked)
		}
	})
}

// blockedGuard returns a guard of a group with that many voters, whose store blocks writes.
func blockedGuard(t *testing.T, voters int) (*guard, *fakeStore) {
	t.Helper()
	s := newFakeStore()
	s.hang = make(chan struct{})
	g := newTestGuard(t, s, time.Hour, func(error) {})
	g.recent, g.voters = &recentEntries{}, func() int { return voters }
	return g, s
}

// waitsForDisk reports whether call returns only once the store is unblocked.
func waitsForDisk(s *fakeStore, call func() error) (waited bool, err error) {
	done := make(chan error, 1)
	go func() { done <- call() }()
	synctest.Wait()
	waited = len(done) == 0
	close(s.hang)
	synctest.Wait()
	return waited, <-done
}

func TestOnlyProposalsThatNeedAFollowerOverlap(t *testing.T) {
	for name, tc := range map[string]struct {
		voters   int
		change   func(*raft.Log)
		overlaps bool
	}{
		"a proposal":             {2, func(*raft.Log) {}, true},
		"a sole voter":           {1, func(*raft.Log) {}, false},
		"another leader's entry": {3, func(e *raft.Log) { e.Extensions = nil }, false},
		"too large to cache": {
			3, func(e *raft.Log) { e.Data = make([]byte, recentEntryBytesMax+1) }, false,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			g, s := blockedGuard(t, tc.voters)
			e := testEntry(1)
			tc.change(e)
			waited, err := waitsForDisk(s, func() error { return g.StoreLog(e) })
			if err != nil || waited == tc.overlaps {
				t.Errorf("%s: waited = %v, error = %v", name, waited, err)
			}
		})
	}
}

func TestStoreWaitsForBackgroundWriteAndReportsItsFailure(t *testing.T) {
	broken := errors.New("input/output error")
	for name, call := range map[string]func(*guard) error{
		"next proposal": func(g *guard) error { return g.StoreLog(testEntry(2)) },
		"new term":      func(g *guard) error { return g.SetUint64([]byte(keyCurrentTerm), 4) },
		"deletion":      func(g *guard) error { return g.DeleteRange(1, 1) },
		"follower's copy": func(g *guard) error {
			return g.awaitDurable(1, nil)
		},
		"uncached read": func(g *guard) error {
			g.recent.clear()
			return g.GetLog(1, &raft.Log{})
		},
	} {
		for _, fault := range []error{nil, broken} {
			synctest.Test(t, func(t *testing.T) {
				g, s := blockedGuard(t, 3)
				s.err, g.stable = fault, newFakeStore() // so that only the log can block
				err := errors.Join(g.StoreLog(testEntry(1)), g.GetLog(1, &raft.Log{}))
				if err != nil {
					t.Fatal(err)
				}
				waited, err := waitsForDisk(s, func() error { return call(g) })
				if !waited || !errors.Is(err, fault) {
					t.Errorf("%s: waited = %v, error = %v, want %v", name, waited, err, fault)
				}
			})
		}
	}
}
