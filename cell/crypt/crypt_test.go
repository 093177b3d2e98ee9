package crypt

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func master(b byte) string {
	return base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{b}, keyBytes))
}

func ringOf(masters ...string) *Ring {
	return must(ParseRing([]byte(strings.Join(masters, "\r\n"))))
}

func keyOf(r *Ring) *Key { return must(r.Unwrap("acme", must(r.Wrap("acme", "")))) }

func TestParseRingRejects(t *testing.T) {
	for _, text := range []string{"", "# only a comment", "c2hvcnQ=", master(1) + "\nhunter2"} {
		_, err := ParseRing([]byte(text))
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestRotationKeepsTheDataKey(t *testing.T) {
	old, both, fresh := ringOf(master(1)), ringOf("# new", master(2), master(1)), ringOf(master(2))
	wrapped := must(old.Wrap("acme", ""))
	sealed := must(old.Unwrap("acme", wrapped)).Seal(0, []byte("data"), "label")
	if _, err := fresh.Wrap("acme", wrapped); !errors.As(err, new(*MissingError)) {
		t.Fatalf("rewrapped without the old master key: %v", err)
	}
	rewrapped := must(both.Wrap("acme", wrapped))
	if again := must(both.Wrap("acme", rewrapped)); again != rewrapped ||
		again.Master() != fresh.ID() {
		t.Errorf("%q became %q", rewrapped, again)
	}
	data, err := must(fresh.Unwrap("acme", rewrapped)).Open(sealed, "label")
	if string(data) != "data" {
		t.Errorf("after the rotation: %q, %v", data, err)
	}
	if _, err := old.Unwrap("globex", wrapped); !errors.Is(err, ErrDamaged) {
		t.Errorf("another tenant's key was unwrapped: %v", err)
	}
}

func TestOpenRejectsEveryChange(t *testing.T) {
	r := ringOf(master(1))
	k, data := keyOf(r), []byte("the payload")
	var all [][]byte
	for hour := range 10 { // more than are cached
		all = append(all, k.Seal(cell.Instant(time.Duration(hour)*time.Hour), data, "j"))
	}
	for _, sealed := range all {
		if got, err := k.Open(sealed, "j"); !bytes.Equal(got, data) ||
			len(sealed) != len(data)+tenancy.SealedOverheadBytes {
			t.Fatalf("%d bytes open as %q, %v", len(sealed), got, err)
		}
	}
	sealed := all[0]
	for i := range sealed {
		changed := bytes.Clone(sealed)
		changed[i] ^= 1
		_, flipped := k.Open(changed, "j")
		if _, cut := k.Open(sealed[:i], "j"); flipped == nil || cut == nil {
			t.Errorf("byte %d: flipped %v, cut %v", i, flipped, cut)
		}
	}
	_, label := k.Open(sealed, "d")
	if _, other := keyOf(r).Open(sealed, "j"); label == nil || other == nil {
		t.Errorf("another label: %v; another key: %v", label, other)
	}
	if bytes.Equal(sealed, k.Seal(0, data, "j")) {
		t.Error("the same data is sealed the same twice")
	}
}

// Data encrypted by this release must stay readable.
func TestStoredFormat(t *testing.T) {
	const wrapped = "1ad9a5c8fb0d.cc6qqo78hbTXWe8qFOsj5dLK1G38JPq3KZ5f0O7W6h0C3DoZUALdOvm4AXk3wmWEIvVVSFOziVy3GZLV"
	k, err := ringOf(master(1)).Unwrap("acme", wrapped)
	if err != nil {
		t.Fatal(err)
	}
	data, err := k.Open(must(base64.StdEncoding.DecodeString("AAee9EcrByrmSahYKfWgKHxyVHODbuntq8xa/rmf+Jm3uXTm")), "label")
	if blind := fmt.Sprintf("%x", k.Blind([16]byte{1})); string(data) != "data" ||
		blind != "5a9ea60b750e94fbcc821cf33b411ebd" {
		t.Errorf("opened as %q, %v; blinded as %s", data, err, blind)
	}
}

func FuzzDecoders(f *testing.F) {
	r := ringOf(master(1))
	k := keyOf(r)
	f.Add([]byte(master(1)))
	f.Add([]byte(must(r.Wrap("acme", ""))))
	f.Add(k.Seal(0, []byte("data"), "label"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if ring, err := ParseRing(b); err == nil && ring.ID() == "" {
			t.Error("a ring without a key")
		}
		if _, err := r.Unwrap("globex", tenancy.DataKey(b)); err == nil {
			t.Error("unwrapped for a tenant that has no key")
		}
		if _, err := k.Open(b, "other"); err == nil {
			t.Error("opened under a label that nothing was sealed with")
		}
	})
}

func BenchmarkSealAndOpen(b *testing.B) {
	k := keyOf(ringOf(master(1)))
	for _, size := range []int{256, 4 << 10, 64 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			data := make([]byte, size)
			b.SetBytes(int64(size))
			for b.Loop() {
				must(k.Open(k.Seal(0, data, "j"), "j"))
			}
		})
	}
}
