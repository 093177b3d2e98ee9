package textfile_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell/lib/text/textfile"
)

// saved returns a text in each common encoding, by name.
func saved(text string) map[string][]byte {
	var little, big []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		little = binary.LittleEndian.AppendUint16(little, unit)
		big = binary.BigEndian.AppendUint16(big, unit)
	}
	return map[string][]byte{
		"utf-8": []byte(text), "utf-8 with mark": []byte("\ufeff" + text),
		"utf-16 little": little, "utf-16 big": big,
	}
}

// A text decodes identically from every encoding, whether it is read at once or byte by byte.
func TestDecode(t *testing.T) {
	for _, text := range []string{"", "{}", "id;größe\r\nacme;日本 🚢\n", "a: b"} {
		for form, b := range saved(text) {
			if got := textfile.Decode(b); string(got) != text {
				t.Errorf("%q as %s is %q", text, form, got)
			}
			got, err := io.ReadAll(textfile.NewReader(iotest.OneByteReader(bytes.NewReader(b))))
			if err != nil || string(got) != text {
				t.Errorf("%q as %s reads %q, %v", text, form, got, err)
			}
		}
	}
}

// Input without a byte order mark is left unchanged.
func TestDecodeKeeps(t *testing.T) {
	for _, text := range []string{"gr\xf6\xdfe", "\x1f\x8b\x08\x00", "a", "\x00", "a\x00b\x00"} {
		if got := textfile.Decode([]byte(text)); string(got) != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}

// Lines do not depend on the line endings or on how the input is chunked.
func TestLines(t *testing.T) {
	line := rapid.StringMatching(`[ab"]{0,3}`)
	end := rapid.SampledFrom([]string{"\n", "\r\n", "\r"})
	rapid.Check(t, func(t *rapid.T) {
		var text, want strings.Builder
		for _, l := range rapid.SliceOf(line).Draw(t, "lines") {
			e := end.Draw(t, "end")
			if e == "\n" && l == "" && strings.HasSuffix(text.String(), "\r") {
				e = "\r\n" // otherwise the two would form one line ending
			}
			text.WriteString(l + e)
			want.WriteString(l + "\n")
		}
		for _, r := range []io.Reader{
			strings.NewReader(text.String()),
			iotest.OneByteReader(strings.NewReader(text.String())),
		} {
			got, err := io.ReadAll(textfile.Lines(r))
			if err != nil || string(got) != want.String() {
				t.Fatalf("%q reads %q, %v; want %q", text.String(), got, err, want.String())
			}
		}
	})
}
