package cell

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
)

// unicodeVersion decides the normal form of stored IDs, and the input of stored digests. It must
// never change, although the tables of Go and of package norm follow the toolchain.
const unicodeVersion = "15.0.0"

// unassigned reports whether r is not a character in [unicodeVersion].
func unassigned(r rune) bool {
	return r > unicode.MaxLatin1 && !unicode.Is(rangetable.Assigned(unicodeVersion), r)
}

// normalize returns the NFC of s in [unicodeVersion]. An unassigned code point neither moves nor
// combines, and nothing combines across it. Unicode guarantees that the text between such code
// points has the same normal form in all later versions.
func normalize(s string) string {
	var done strings.Builder
	for {
		i := strings.IndexFunc(s, unassigned)
		if i < 0 {
			return done.String() + norm.NFC.String(s)
		}

		_, size := utf8.DecodeRuneInString(s[i:])
		done.WriteString(norm.NFC.String(s[:i]))
		done.WriteString(s[i : i+size])
		s = s[i+size:]
	}
}

// StableQuotes returns the output of the verb %q as it is with Unicode 15. The verb escapes only
// the characters that the toolchain does not know, so a digest of its output would change with Go.
func StableQuotes(quoted string) string {
	var b strings.Builder
	for _, r := range quoted {
		switch {
		case !unassigned(r):
			b.WriteRune(r)
		case r <= 0xffff:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			fmt.Fprintf(&b, `\U%08x`, r)
		}
	}
	return b.String()
}
