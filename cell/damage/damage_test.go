package damage

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestMarkerKeepsEnclosingChecksums(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		around := rapid.SliceOf(rapid.Byte()).Draw(t, "around")
		payload := rapid.SliceOfN(rapid.Byte(), MarkerBytesMin, 2000).Draw(t, "payload")
		want := Checksum(slices.Concat(around, payload, around))
		if Marked(payload) {
			t.Fatal("an ordinary payload counts as a marker")
		}

		Mark(payload, Checksum(payload))
		if !Marked(payload) {
			t.Error("the marker is not recognized")
		}
		if got := Checksum(slices.Concat(around, payload, around)); got != want {
			t.Errorf("the enclosing checksum is %x, want %x", got, want)
		}
	})
}
