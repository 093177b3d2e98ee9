package consensus

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

// The test computes the checksums, because the fuzzer would never guess them.
func FuzzSnapshotFiles(f *testing.F) {
	f.Add([]byte(`{"size":2}`), []byte("ab"))
	f.Fuzz(func(t *testing.T, header, content []byte) {
		saved := append(appendFramed(nil, savedMagic, header), content...)
		sum := sha256.Sum256(saved)
		var got bytes.Buffer
		_, err := ReadSaved(&got, bytes.NewReader(append(saved, sum[:]...)))
		if !errors.Is(err, ErrCorrupt) && (err != nil || !bytes.Equal(got.Bytes(), content)) {
			t.Errorf("read %q of %q: %v", got.Bytes(), content, err)
		}
		for _, file := range [][]byte{appendFramed(nil, snapshotMagic, header), content} {
			if _, size, _ := decodeHeader(bytes.NewReader(file)); size > int64(len(file)) {
				t.Errorf("a header of %d bytes in a file of %d", size, len(file))
			}
		}
	})
}

func FuzzSeals(f *testing.F) {
	f.Add(sealValue(nil, []byte("vote")))
	f.Add(sealEntry(&raft.Log{}).Extensions)
	f.Add(encodeMark(progress{LastIndex: 1}))
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, data []byte) {
		if v, err := unsealValue(nil, data); err == nil && !bytes.Equal(sealValue(nil, v), data) {
			t.Error("a damaged value is accepted")
		}
		entry := &raft.Log{Extensions: data}
		if unsealEntry(0, entry) == nil && !bytes.Equal(sealEntry(entry).Extensions, data) {
			t.Error("a damaged entry is accepted")
		}
		_, _ = decodeProposalID(data)
		if err := os.WriteFile(filepath.Join(dir, markName), data, 0o600); err != nil {
			t.Fatal(err)
		}
		if at, err := readMark(dir); err == nil && !bytes.Equal(encodeMark(at), data) {
			t.Error("a damaged mark is accepted")
		}
	})
}

// Walking arbitrary pages of the vote store terminates, and stays within the file.
func FuzzBoltPages(f *testing.F) {
	f.Add([]byte{0: 2, 8: boltLeaf, 10: 1, 16: 1, 20: 16, 24: 1, 28: 32, 32: 'b', 57: boltLeaf})
	f.Fuzz(func(_ *testing.T, pages []byte) {
		_, _ = (&boltWalk{file: pages}).meta()
		w := boltWalk{
			file: make([]byte, 6*boltPageMin), pageSize: boltPageMin, end: 6,
			seen: map[uint64]bool{}, buckets: map[string]map[string][]byte{},
		}
		copy(w.file[2*boltPageMin:], pages)
		_ = w.page(2, "", keyRange{})
	})
}
