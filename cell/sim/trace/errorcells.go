package trace

import (
	"bufio"
	"bytes"
	"errors"
	"slices"
)

// errorCells indents lines that begin with a spreadsheet's error value, such as #N/A. The CSV
// reader would skip them as comments, and the trace would lose jobs without a message.
type errorCells struct {
	from    *bufio.Reader
	rest    []byte // read, and not handed over yet
	err     error  // follows rest
	partial bool   // the line goes on after rest
}

func (r *errorCells) Read(p []byte) (int, error) {
	if len(r.rest) == 0 && r.err == nil {
		r.rest, r.err = r.from.ReadSlice('\n')
		if !r.partial && beginsWithErrorValue(r.rest) {
			r.rest = append([]byte{' '}, r.rest...)
		}
		r.partial = errors.Is(r.err, bufio.ErrBufferFull)
		if r.partial {
			r.err = nil
		}
	}
	if len(r.rest) == 0 {
		return 0, r.err
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

func beginsWithErrorValue(line []byte) bool {
	name, marked := bytes.CutPrefix(line, []byte("#"))
	return marked && slices.ContainsFunc(
		[]string{"N/A", "DIV/0!", "NAME?", "NULL!", "NUM!", "REF!", "VALUE!", "ERROR!"},
		func(value string) bool { return bytes.HasPrefix(name, []byte(value)) })
}
