package consensus

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A long list of segments spreads the vote store over several pages. It must open, and must not
// return a wrong list after damage to the head of any page.
func TestLargeVoteStore(t *testing.T) {
	t.Parallel()
	dir := logDir(t)
	path := filepath.Join(dir, votesName)
	store, err := openBolt(path)
	if err != nil {
		t.Fatal(err)
	}
	page := os.Getpagesize()
	list := bytes.Repeat([]byte("s"), 2*page)
	set := func(key string, value []byte) {
		err = errors.Join(err, store.Set([]byte(key), sealValue([]byte(key), value)))
	}
	for _, key := range []string{keyCurrentTerm, keyLastVoteTerm, keyLastVoteCand, keyReplica} {
		set(key, []byte("12345678"))
	}
	set(keySegments, list)
	if err := errors.Join(err, store.Close()); err != nil {
		t.Fatal(err)
	}

	read := func(file []byte) ([]byte, error) {
		writeFile(t, path, file)
		store, err := openVotes(dir)
		if err != nil {
			return nil, err
		}
		defer store.Close()
		return readValue(store, keySegments)
	}
	intact := readFile(t, path)
	if got, err := read(intact); err != nil || !bytes.Equal(got, list) {
		t.Fatalf("the intact store returned %d bytes: %v", len(got), err)
	}

	for start := 0; start < len(bytes.TrimRight(intact, "\x00")); start += page {
		for at := start; at < start+boltPageHeader+2*boltElement; at++ {
			damaged := bytes.Clone(intact)
			damaged[at] ^= 0x10
			if got, err := read(damaged); !errors.Is(err, ErrCorrupt) && !bytes.Equal(got, list) {
				t.Errorf("with byte %d damaged, got %d bytes: %v", at, len(got), err)
			}
		}
	}
}

// A replica can crash after it has stored a leader's snapshot, and before it has emptied its log.
func TestLogBehindItsSnapshotIsDropped(t *testing.T) {
	t.Parallel()
	behind, ahead := logDir(t), logDir(t)
	want := newLedger()
	g := openGroup(t, crashConfig(ahead), want)
	propose(t, g, ledgerEntry(1, 100))
	copyDir(t, behind, ahead)

	propose(t, g, ledgerEntry(2, 100))
	propose(t, g, ledgerEntry(3, 100))
	if err := g.SnapshotNow(t.Context()); err != nil {
		t.Fatal(err)
	}
	closeGroup(t, g)
	copyDir(t, filepath.Join(behind, snapshotDirName), filepath.Join(ahead, snapshotDirName))

	for start := range 2 {
		if err := openOutcome(t, behind, want); err != nil {
			t.Fatalf("start %d: %v", start, err)
		}
	}
}
