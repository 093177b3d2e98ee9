package consensus

import (
	"bytes"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// The entries of an erasingMachine that stand for the deletion of a tenant with and without data.
const (
	eraseData    = "erase data"
	eraseNothing = "erase nothing"
)

// purgeRound is the pause between two calls of Purge, as in the control plane.
const purgeRound = 200 * time.Millisecond

type erasingMachine struct {
	StateMachine

	erased atomic.Uint64
}

func (m *erasingMachine) Apply(index uint64, data []byte) any {
	if string(data) == eraseData {
		m.erased.Store(index)
	}
	return m.StateMachine.Apply(index, data)
}

func (m *erasingMachine) LastErasure() uint64 { return m.erased.Load() }

func openErasing(t *testing.T, cfg Config) *Group {
	t.Helper()
	return openGroup(t, cfg, &erasingMachine{StateMachine: &fakeMachine{}})
}

// purgeStep calls Purge and lets a round pass. It must run in a synctest bubble.
func purgeStep(t *testing.T, g *Group, index uint64) bool {
	t.Helper()
	purged, err := g.Purge(index)
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(purgeRound)
	return purged
}

func awaitPurge(t *testing.T, g *Group, index uint64) {
	t.Helper()
	for range 100 {
		if purgeStep(t, g, index) {
			return
		}
	}
	t.Fatalf("entry %d is not purged", index)
}

func wantRewrites(t *testing.T, g *Group, want uint64) {
	t.Helper()
	if got := g.Stats().Snapshots; got != want {
		t.Errorf("the state was rewritten %d times, want %d", got, want)
	}
}

func wantNoFileWith(t *testing.T, dir string, marker []byte) {
	t.Helper()
	if found := filesWith(t, dir, marker); len(found) > 0 {
		t.Errorf("%q is still in %v", marker, found)
	}
}

func TestErasuresShareARewrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := tempConfig(t)
		g := openErasing(t, cfg)
		defer closeGroup(t, g)

		marker := []byte("a payload")
		var indexes []uint64
		for range 3 {
			propose(t, g, marker)
			_, index := propose(t, g, []byte(eraseData))
			indexes = append(indexes, index)
			purgeStep(t, g, indexes[0])
			purgeStep(t, g, indexes[0])
		}
		for _, index := range indexes {
			awaitPurge(t, g, index)
		}

		wantRewrites(t, g, 1)
		wantNoFileWith(t, cfg.Dir, marker)
	})
}

func TestStreamOfErasuresDoesNotPostponeAPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openErasing(t, tempConfig(t))
		defer closeGroup(t, g)

		_, first := propose(t, g, []byte(eraseData))
		for range 20 {
			propose(t, g, []byte(eraseData))
			if purgeStep(t, g, first) {
				return
			}
		}
		t.Error("the first erasure is not purged")
	})
}

func TestErasingNothingNeedsNoRewrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openErasing(t, tempConfig(t))
		defer closeGroup(t, g)

		for range 3 {
			_, index := propose(t, g, []byte(eraseNothing))
			awaitPurge(t, g, index)
		}
		wantRewrites(t, g, 0)
	})
}

// The control plane takes a purge to cover all earlier deletions.
func TestPurgeCoversEarlierErasures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := tempConfig(t)
		g := openErasing(t, cfg)
		defer closeGroup(t, g)

		marker := []byte("a payload")
		propose(t, g, marker)
		propose(t, g, []byte(eraseData))
		_, index := propose(t, g, []byte(eraseNothing))
		awaitPurge(t, g, index)
		wantNoFileWith(t, cfg.Dir, marker)
	})
}

// The state machine is not shown the entries that a snapshot covers, although the log has them.
func TestFilesFromBeforeARestartArePurgedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := tempConfig(t)
		g := openErasing(t, cfg)
		marker := []byte("a payload")
		propose(t, g, marker)
		if err := g.SnapshotNow(t.Context()); err != nil {
			t.Fatal(err)
		}
		closeGroup(t, g)

		g = openErasing(t, cfg)
		defer closeGroup(t, g)
		for range 3 {
			_, index := propose(t, g, []byte(eraseNothing))
			awaitPurge(t, g, index)
			wantNoFileWith(t, cfg.Dir, marker)
		}
		wantRewrites(t, g, 1)
	})
}

// A truncated segment still has the entries that another leader has overruled.
func TestOverruledEntriesArePurged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := tempConfig(t)
		g := openErasing(t, cfg)
		defer closeGroup(t, g)

		_, last := propose(t, g, []byte("committed"))
		marker := []byte("a payload that was never committed")
		overrule(t, g, last+1, marker)
		if found := filesWith(t, cfg.Dir, marker); len(found) != 1 {
			t.Fatalf("the overruled entry is in %v, want one file", found)
		}

		_, index := propose(t, g, []byte(eraseNothing))
		awaitPurge(t, g, index)
		wantNoFileWith(t, cfg.Dir, marker)
	})
}

// A snapshot replaces entries that the state machine may never have applied.
func TestInstalledSnapshotCountsAsUnseen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openErasing(t, tempConfig(t))
		defer closeGroup(t, g)

		propose(t, g, []byte("saved"))
		var saved bytes.Buffer
		if err := g.Save(t.Context(), &saved); err != nil {
			t.Fatal(err)
		}
		if _, err := g.Restore(t.Context(), &saved); err != nil {
			t.Fatal(err)
		}
		if got, want := g.files.guard.unseen.Load(), g.Stats().SnapshotIndex; got < want {
			t.Errorf("entries up to %d count as unseen, want at least %d", got, want)
		}
	})
}

// overrule stores an entry behind the back of an idle Raft, and deletes it as a follower would.
func overrule(t *testing.T, g *Group, index uint64, data []byte) {
	t.Helper()
	entry := &raft.Log{Index: index, Term: g.Stats().Term, Data: data}
	if err := g.files.guard.StoreLog(entry); err != nil {
		t.Fatal(err)
	}
	if err := g.files.guard.DeleteRange(index, index); err != nil {
		t.Fatal(err)
	}
}

func TestPurgeThatIsHeldUpBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := tempConfig(t)
		g := openErasing(t, cfg)
		defer closeGroup(t, g)

		// No snapshot supersedes this one, because of its term.
		obstacle := filepath.Join(cfg.Dir, snapshotDirName, "999-1-1"+tmpSuffix)
		if err := os.Mkdir(obstacle, 0o700); err != nil {
			t.Fatal(err)
		}
		_, index := propose(t, g, []byte(eraseData))
		for range 50 * time.Second / purgeRound {
			if purgeStep(t, g, index) {
				t.Fatal("the purge ended beside an older snapshot")
			}
		}
		if got := g.Stats().Snapshots; got < 2 || got > 7 {
			t.Errorf("the state was rewritten %d times, want a few", got)
		}

		// The next purge does not inherit the delay.
		if err := os.Remove(obstacle); err != nil {
			t.Fatal(err)
		}
		awaitPurge(t, g, index)
		_, index = propose(t, g, []byte(eraseData))
		began := time.Now()
		awaitPurge(t, g, index)
		if took := time.Since(began); took > 3*purgeGather {
			t.Errorf("the next purge took %v", took)
		}
	})
}

// Raft keeps the directory of a snapshot that it fails to finish.
func TestPurgeRemovesAFailedSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := tempConfig(t)
		g := openErasing(t, cfg)
		defer closeGroup(t, g)

		marker := []byte("a payload")
		sink, err := g.files.snapshots.Create(1, 1, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := sink.Write(marker); err != nil {
			t.Fatal(err)
		}
		writeFile(t, filepath.Join(cfg.Dir, snapshotDirName, sink.ID()), nil) // fails the rename
		if err := sink.Close(); err == nil || len(filesWith(t, cfg.Dir, marker)) == 0 {
			t.Fatalf("the snapshot ended with %v, want a failure that leaves its state", err)
		}

		_, index := propose(t, g, []byte(eraseData))
		awaitPurge(t, g, index)
		wantRewrites(t, g, 1)
		wantNoFileWith(t, cfg.Dir, marker)
	})
}
