package compression

import (
	"bytes"
	"compress/gzip"
	"io"
	"testing"
)

func TestCompressedDataIsStandardGzip(t *testing.T) {
	for _, repeats := range []int{0, 1, 100_000} {
		want := bytes.Repeat([]byte("job "), repeats)
		z, err := gzip.NewReader(bytes.NewReader(Compress(want)))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(z); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%d bytes became %d: %v", len(want), len(got), err)
		}
	}
}

func TestDecompressRejectsLongAndTruncatedData(t *testing.T) {
	want := bytes.Repeat([]byte("job "), 1000)
	data, size := Compress(want), int64(len(want))
	if _, err := Decompress(data, size-1); err == nil {
		t.Error("the limit was exceeded")
	}
	for n := range data {
		if _, err := Decompress(data[:n], size); err == nil {
			t.Errorf("the first %d of %d bytes were accepted", n, len(data))
		}
	}
	if got, err := Decompress(data, size); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes became %d: %v", size, len(got), err)
	}
}

func TestTruncatedDataIsNotTakenForALargeMessage(t *testing.T) {
	data := Compress([]byte("a short message that is cut off"))
	if z, err := NewReader(data[:len(data)-4]); err == nil {
		t.Errorf("%d truncated bytes were accepted as a message of %d", len(data), z.Size)
	}
}
