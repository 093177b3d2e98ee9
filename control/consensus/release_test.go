package consensus

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

// A replaced snapshot's space is freed gradually, unless a reader or a backup's hard link still
// needs it.
func TestReplacedSnapshotIsReleased(t *testing.T) {
	state := bytes.Repeat([]byte("snapshot"), 3*releaseStep/2/8)
	for _, user := range []string{"none", "a reader", "a link"} {
		t.Run(user, func(t *testing.T) {
			dir, logger := t.TempDir(), slog.New(slog.DiscardHandler)
			space := smallReserve(dir)
			store, err := openSnapshotStore(dir, space, newRaftLogger(logger, "snapshot"))
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			check(err)
			write := func(index uint64, state []byte) string {
				_, transport := raft.NewInmemTransport("a")
				sink, err := store.Create(1, index, 1, raft.Configuration{}, 0, transport)
				check(err)
				_, err = sink.Write(state)
				check(err)
				check(sink.Close())
				check(sink.Close()) // as raft does
				return sink.ID()
			}
			old := write(1, state)
			path := filepath.Join(store.dir, old, snapshotStateFile)
			witness, err := os.Open(path)
			check(err)
			defer witness.Close()
			_, reader, err := store.Open(old)
			check(err)
			defer reader.Close()
			if user != "a reader" {
				check(reader.Close())
			}
			if user == "a link" {
				check(os.Link(path, filepath.Join(dir, "backup")))
			}
			newest := write(2, state)
			check(space.close())
			info, err := witness.Stat()
			check(err)
			if whole := info.Size() > int64(len(state)); whole == (user == "none") {
				t.Errorf("the old file has %d bytes", info.Size())
			}
			if user != "a reader" {
				_, reader, err = store.Open(newest)
				check(err)
				defer reader.Close()
			}
			if got, err := io.ReadAll(reader); err != nil || !bytes.Equal(got, state) {
				t.Errorf("%d of %d bytes are read: %v", len(got), len(state), err)
			}
		})
	}
}
