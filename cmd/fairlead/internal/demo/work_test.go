package demo

import (
	"strings"
	"testing"
)

func TestBeginning(t *testing.T) {
	for in, want := range map[string]string{
		"": "", "  12\n": "12", "a\nb\n": "a", "\xff": "\uFFFD",
		strings.Repeat("y", 2*outputMax): strings.Repeat("y", outputMax),
	} {
		if got := firstLine(in); got != want {
			t.Errorf("the beginning of %q is %q, want %q", in, got, want)
		}
	}
}
