package consensus

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// filesWith returns the files below dir that have the marker.
func filesWith(t *testing.T, dir string, marker []byte) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == reserveName {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, marker) {
			found = append(found, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// An idle log is purged on every replica, including one that was down. All can restart afterwards.
func TestPurgeLeavesNoFileWithTheEntry(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil, "a", "b", "c")
	acked := c.propose(5)
	c.size = 64 // padding, which the state does not keep
	acked = append(acked, c.propose(1)...)
	marker := ledgerEntry(acked[5], c.size)
	c.converge(acked)
	index := c.leader().ledger.lastIndex()
	if found := filesWith(t, c.dir, marker); len(found) != 3 {
		t.Fatalf("before the purge the entry is in %v, want one file of each replica", found)
	}
	purged := func() bool {
		all := true
		for _, r := range c.running() {
			done, err := r.group.Purge(index)
			all = all && done && err == nil
		}
		return all
	}
	away := c.followers()[0]
	c.stop(away)
	c.await("two replicas are purged", purged)
	c.restart(away.id)
	c.await("all replicas are purged", purged)
	for _, r := range c.running() {
		c.stop(r)
	}
	if found := filesWith(t, c.dir, marker); len(found) > 0 {
		t.Fatalf("the entry is still in %v", found)
	}
	for _, id := range []string{"a", "b", "c"} {
		c.restart(id)
	}
	c.converge(append(acked, c.propose(5)...))
}

// A segment that was ended early has no index. A restart before the snapshot must still read it.
func TestRestartInTheMiddleOfAPurge(t *testing.T) {
	t.Parallel()
	cfg := tempConfig(t)
	cfg.SegmentBytes = 64 << 10
	g := openGroup(t, cfg, &fakeMachine{})
	_, index := propose(t, g, []byte("first"))
	if purged, err := g.Purge(index); purged || err != nil {
		t.Fatalf("the first step of a purge returns %v, %v", purged, err)
	}
	propose(t, g, []byte("ends the segment"))
	propose(t, g, []byte("begins the next"))
	if first, next, err := g.files.log.around(index); first != 1 || next == 0 || err != nil {
		t.Fatalf("segments begin at %d and %d (%v), want two", first, next, err)
	}
	closeGroup(t, g)
	m := &fakeMachine{}
	defer closeGroup(t, openGroup(t, cfg, m))
	if count, _ := m.state(); count != 3 {
		t.Errorf("%d entries were replayed, want 3", count)
	}
}
