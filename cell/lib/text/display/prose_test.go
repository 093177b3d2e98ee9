package display_test

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
)

func TestProse(t *testing.T) {
	for want, got := range map[string]string{
		"0 s":          display.Duration(-time.Second),
		"1 ms":         display.Duration(time.Microsecond),
		"2.5 s":        display.Duration(2599 * time.Millisecond),
		"59 s":         display.Duration(time.Minute - 1),
		"1 min":        display.Duration(time.Minute),
		"7 min 33 s":   display.Duration(453 * time.Second),
		"24 h":         display.Duration(24 * time.Hour),
		"2 d 1 h":      display.Duration(49 * time.Hour),
		"-123,456":     display.Number(-123456),
		"1 job":        display.Count(1, "job", "jobs"),
		"1,000 jobs":   display.Count(1000, "job", "jobs"),
		"ops@acme.com": display.ShellWord("ops@acme.com"),
		"''":           display.ShellWord(""),
		`'a'\''s|b'`:   display.ShellWord("a's|b"),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestShellWord(t *testing.T) {
	for in, want := range map[string]string{
		"/tmp/a-b_c.1": "/tmp/a-b_c.1", "/a b": "'/a b'", "it's": `'it'\''s'`,
	} {
		if got := display.ShellWord(in); got != want {
			t.Errorf("%q is %s", in, got)
		}
	}
}

func TestWrap(t *testing.T) {
	for width, want := range map[int]string{
		0:  "run it --dry-run 日本語 now",
		3:  "run|it|--dry-run|日本語|now",
		9:  "run it|--dry-run|日本語|now",
		16: "run it --dry-run|日本語 now",
	} {
		got := strings.Join(display.Wrap(" run it  --dry-run\n日本語 now ", width), "|")
		if got != want {
			t.Errorf("at %d columns, got %q, want %q", width, got, want)
		}
	}
}
