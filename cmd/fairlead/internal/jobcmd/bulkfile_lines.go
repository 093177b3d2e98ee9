package jobcmd

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"github.com/fairlead/fairlead/cell/lib/text/textfile"
)

// lineBytesMax limits a line of a bulk file. It fits the largest payload in base64.
const lineBytesMax = 2 << 20

// fileLine is a non-blank line of a bulk file.
type fileLine struct {
	number  int    // the line number, from 1
	job     int    // the index among non-blank lines, from 1
	text    []byte // without surrounding white space
	tooLong bool   // if set, text is empty
}

// lineReader reads the lines of a bulk file. It accepts UTF-8, UTF-16 with a byte order mark, any
// line ending, blank lines and a missing final newline.
type lineReader struct {
	in          *bufio.Reader
	number, job int
	text        []byte
	end         error
}

func newLineReader(from io.Reader) *lineReader {
	return &lineReader{in: bufio.NewReaderSize(textfile.Lines(textfile.NewReader(from)), 64<<10)}
}

// next returns the next line, or [io.EOF] after the last. The line's text is valid until the next
// call.
func (r *lineReader) next() (fileLine, error) {
	for r.end == nil {
		r.number++
		tooLong := r.read()
		if r.end != nil && !errors.Is(r.end, io.EOF) {
			break // the line may be incomplete
		}
		if text := bytes.TrimSpace(r.text); tooLong || len(text) > 0 {
			r.job++
			return fileLine{number: r.number, job: r.job, text: text, tooLong: tooLong}, nil
		}
	}
	return fileLine{}, r.end
}

// read reads one line into r.text, or discards it if it is too long.
func (r *lineReader) read() (tooLong bool) {
	r.text = r.text[:0]
	for {
		piece, err := r.in.ReadSlice('\n')
		tooLong = tooLong || len(r.text)+len(piece) > lineBytesMax
		if tooLong {
			r.text = r.text[:0]
		} else {
			r.text = append(r.text, piece...)
		}

		if !errors.Is(err, bufio.ErrBufferFull) {
			r.end = err
			return tooLong
		}
	}
}
