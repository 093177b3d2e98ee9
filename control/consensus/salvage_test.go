package consensus

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell/damage"
)

// A file is repaired if all its damage is within payloads, and is otherwise left as it is.
func TestSalvageAcceptsOnlyDamagedPayloads(t *testing.T) {
	dir := memoryDir(t)
	path, sumsPath := filepath.Join(dir, "file"), filepath.Join(dir, sumsName)
	original := bytes.Repeat([]byte("0123456"), 50)
	var r region
	r.Size, r.Checksum = int64(len(original)), damage.Checksum(original)
	for _, at := range []int64{10, 110, 230} {
		r.add(at, []damage.Span{{Size: 100, Checksum: damage.Checksum(original[at:][:100])}})
	}
	torn := r.encode()[:30]
	writeFile(t, sumsPath, append(r.encode(), torn...))

	rapid.Check(t, func(rt *rapid.T) {
		damaged, repaired, confined := bytes.Clone(original), bytes.Clone(original), true
		offsets := rapid.SliceOfNDistinct(rapid.Int64Range(0, r.Size-1), 1, 3, rapid.ID)
		for _, at := range offsets.Draw(rt, "offsets") {
			damaged[at] ^= 1
			i := slices.IndexFunc(r.payloads, func(p damage.Span) bool {
				return p.Offset <= at && at < p.Offset+int64(p.Size)
			})
			confined = confined && i >= 0
			if confined {
				p := r.payloads[i]
				damage.Mark(repaired[p.Offset:][:p.Size], p.Checksum)
			}
		}
		writeFile(t, path, damaged)

		_, intact, err := salvageFile(path, sumsPath)
		if err != nil || intact != confined {
			rt.Fatalf("salvage returned %v and %v, want %v", intact, err, confined)
		}
		want := damaged
		if confined {
			want = repaired
		}
		if got := readFile(t, path); !bytes.Equal(got, want) {
			rt.Errorf("the file has %q, want %q", got, want)
		}
	})
}
