package engine_test

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/e2e/testenv"
)

type fatalf interface {
	Fatalf(format string, args ...any)
}

// checkSnapshotExport checks that an index of a snapshot exports the same records and digests as
// the restored state, also when it resumes.
func checkSnapshotExport(t fatalf, snapshot []byte) {
	state, err := engine.Restore(engine.DefaultLimits(), bytes.NewReader(snapshot))
	index, indexErr := engine.IndexSnapshot(bytes.NewReader(snapshot))
	if err := errors.Join(err, indexErr); err != nil {
		t.Fatalf("%v", err)
	}
	for _, l := range index.Lanes() {
		state.Track(l.ID)
		export, _, _, err := state.Export(l.ID, engine.Cursor{}, 2*len(snapshot), 1<<20)
		want := export.Whole()
		state.AdvanceDigest(l.ID, 1<<20)
		digest, _ := state.Digest(l.ID)
		for from := (engine.Cursor{}); from.Seeded != engine.SeededAll; {
			var chunks []engine.LaneChunk
			var got []byte
			err = errors.Join(err, index.Export(l.ID, from, 1500, func(c engine.LaneChunk) error {
				chunks, got = append(chunks, c), append(got, c.Records...)
				return nil
			}))
			if err != nil || !bytes.Equal(got, want) || chunks[0].Begin != from {
				t.Fatalf("the export of %v from %v has %d bytes "+
					"that differ from the state's %d: %v",
					l.ID, from, len(got), len(want), err)
			}
			if sum := chunks[len(chunks)-1].Digest; !bytes.Equal(sum, digest.Sum[:]) {
				t.Fatalf("the digest of %v is %x, want %+v", l.ID, sum, digest)
			}
			from, want = chunks[0].End, want[len(chunks[0].Records):]
		}
	}
}

func largeSnapshot(t testing.TB, jobs uint64) []byte {
	t.Helper()
	c := newLargeState(t, jobs)
	c.churn(1)
	n, err := c.s.BeginSnapshot()
	var snapshot []byte
	for err == nil {
		snapshot, err = n.Next(snapshot)
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return snapshot
}

func TestIndexRejectsDamage(t *testing.T) {
	snapshot := largeSnapshot(t, 2000)
	checkSnapshotExport(t, snapshot)
	for at := 0; at < len(snapshot); at += len(snapshot) / testenv.Size(4, 40) {
		flipped := slices.Clone(snapshot)
		flipped[at] ^= 4
		for _, damaged := range [][]byte{snapshot[:at], flipped} {
			_, err := engine.IndexSnapshot(bytes.NewReader(damaged))
			if !errors.Is(err, engine.ErrSnapshot) {
				t.Fatalf("%d bytes, damaged at %d: %v", len(damaged), at, err)
			}
		}
	}
}
