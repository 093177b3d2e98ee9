package flight

import (
	"bytes"
	"testing"
)

func FuzzParse(f *testing.F) {
	empty := Block{Bytes: make([]byte, HeaderBytes+1)}
	empty.writeHeader()
	f.Add(empty.Bytes)
	f.Fuzz(func(t *testing.T, data []byte) {
		if b, err := Parse(bytes.Clone(data)); err == nil {
			b.writeHeader()
			if !bytes.Equal(b.Bytes, data) {
				t.Errorf("%x is written as %x", data, b.Bytes)
			}
		}
	})
}
