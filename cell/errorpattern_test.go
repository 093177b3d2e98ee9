package cell_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
)

func TestErrorPattern(t *testing.T) {
	for text, want := range map[string]string{
		"":                             "",
		"order 4711 not found":         "order <n> not found",
		"  timeout after 1.5s\n  at x": "timeout after <n>",
		"post to api: status 503":      "post to api: status 503",
		"exit status 3: no space":      "exit status 3: no space",
		"HTTP/1.1 429 (try #2)":        "HTTP/1.1 429 (try #<n>)",
		"s3 sha256 mismatch":           "s3 sha256 mismatch",
		"user=cus_9x8Yz status=404":    "user=<id> status=404",
		"can't mail ann@example.com.":  "can't mail <email>.",
		`no key "a b" in 'c d'`:        "no key <text> in <text>",
		"open /tmp/a/b.csv: denied":    "open <path>: denied",
		"get https://a.example/?x=1":   "get <url>",
		"at 2030-01-31T15:04:05Z":      "at <n>",

		"dial tcp 10.0.0.7:5432: connection refused":         "dial tcp <n>: connection refused",
		"row 123e4567-e89b-12d3-a456-426614174000 is locked": "row <id> is locked",
		"row fedcba98-e89b-12d3-a456-426614174000 is locked": "row <id> is locked",

		"Traceback (most recent call last):\n  File \"a.py\", line 3\nKeyError: 'x'\n": "KeyError: <text>",
	} {
		if got := cell.ErrorPattern(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func FuzzErrorPattern(f *testing.F) {
	for _, text := range []string{"a=b=-1 '", "\xff\"-", strings.Repeat("é", 600), "+ - ($)"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := cell.ErrorPattern(text)
		if !utf8.ValidString(got) || strings.Contains(got, "\n") ||
			len(got) > 4*cell.ErrorPatternBytesMax {
			t.Errorf("%q has the pattern %q", text, got)
		}
	})
}
