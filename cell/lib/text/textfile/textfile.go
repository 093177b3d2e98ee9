// Package textfile decodes text files as editors save them: UTF-8, or UTF-16 with a byte order
// mark, and with any line endings. Every hand-written file is read through it; start with [Decode].
//
// It does not interpret the content or guess an encoding. A file without a byte order mark passes
// through unchanged, for [Check] or the file's parser to reject.
package textfile

import (
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Remedy is the fix for a file in an unsupported encoding.
const Remedy = "save the file as UTF-8"

var errZeroBytes = errors.New("has zero bytes, like UTF-32 or UTF-16 without a byte order mark")

// Decode returns a whole file's text as UTF-8 without a byte order mark.
func Decode(b []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), b) // it rejects no input
	return text
}

// NewReader returns a reader of the same text as [Decode], for files that are too large to hold.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// Check rejects decoded text that begins like a wider encoding. Zero bytes are valid in UTF-8 and
// invisible in an editor, so a parser would accept them in a secret, or blame the syntax. The
// error's text has no subject.
func Check(text []byte) error {
	if bytes.IndexByte(text[:min(len(text), utf8.UTFMax)], 0) >= 0 {
		return errZeroBytes
	}
	return nil
}

// Lines returns a reader that converts Windows, classic Mac and mixed line endings to line feeds.
func Lines(r io.Reader) io.Reader { return &lines{from: r} }

type lines struct {
	from     io.Reader
	returned bool // The last byte was a carriage return.
}

func (l *lines) Read(p []byte) (int, error) {
	for {
		n, err := l.from.Read(p)
		n = l.feed(p[:n])
		if n > 0 || err != nil || len(p) == 0 {
			return n, err
		}
	}
}

// feed converts line endings in place, and returns the new length.
func (l *lines) feed(p []byte) int {
	if !l.returned && bytes.IndexByte(p, '\r') < 0 {
		return len(p)
	}

	n := 0
	for _, b := range p {
		second := b == '\n' && l.returned
		l.returned = b == '\r'
		if second {
			continue
		}
		if l.returned {
			b = '\n'
		}

		p[n] = b
		n++
	}
	return n
}
