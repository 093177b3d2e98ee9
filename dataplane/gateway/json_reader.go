package gateway

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
)

// jsonDepthMax limits the nesting of an inline payload to a depth that most languages' parsers
// accept. A deeper payload gets invalid_argument.
const jsonDepthMax = 1000

var errTooDeep = fmt.Errorf("nests deeper than %d (json_depth_max): flatten it, or send it as data",
	jsonDepthMax)

// jsonReader walks a request's JSON without copying it. It checks only the syntax, because a payload
// may repeat a name or contain half of a surrogate pair.
type jsonReader struct {
	*jsontext.Decoder

	in []byte
}

func newJSONReader(data []byte) jsonReader {
	return jsonReader{in: data, Decoder: jsontext.NewDecoder(bytes.NewBuffer(data),
		jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))}
}

// elements reads an array or an object, and calls read until it has consumed the contents.
func (r jsonReader) elements(read func() error) error {
	if _, err := r.ReadToken(); err != nil {
		return err
	}
	for r.PeekKind() != ']' && r.PeekKind() != '}' {
		if err := read(); err != nil {
			return err
		}
	}
	_, err := r.ReadToken()
	return err
}

// members reads an object, and calls read to consume the value of each member.
func (r jsonReader) members(read func(name string) error) error {
	return r.elements(func() error {
		name, err := r.ReadToken()
		if err != nil {
			return err
		}
		return read(name.String())
	})
}

// value reads a value of any kind and returns its text. If the input ends inside the value, it
// returns the part that is present along with the error.
func (r jsonReader) value() ([]byte, error) {
	rest := bytes.TrimLeft(r.in[r.InputOffset():], " \t\r\n:,")
	for outside := r.StackDepth(); ; {
		switch _, err := r.ReadToken(); {
		case errors.Is(err, io.ErrUnexpectedEOF):
			return rest, err
		case err != nil:
			return nil, err
		case r.StackDepth() > outside+jsonDepthMax:
			return nil, errTooDeep
		case r.StackDepth() == outside:
			return r.in[len(r.in)-len(rest) : r.InputOffset()], nil
		}
	}
}

func (r jsonReader) skip() error {
	_, err := r.value()
	return err
}

// problem describes an error of the reader, to follow the name of what was being read.
func (r jsonReader) problem(err error) string {
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return "is not JSON: the request ends in the middle of it"
	case ok:
		return r.syntaxProblem(syntax.ByteOffset, syntax.Err.Error())
	default:
		return err.Error()
	}
}

func (r jsonReader) syntaxProblem(offset int64, cause string) string {
	before := r.in[:min(offset, int64(len(r.in)))]
	line, column := bytes.Count(before, []byte("\n"))+1, len(before)-bytes.LastIndexByte(before, '\n')
	if word := r.wordAt(len(before)); len(word) > 1 { // such as NaN, of which cause has one letter
		cause += fmt.Sprintf(", near %.20q", word)
	}
	return fmt.Sprintf("is not JSON: syntax error (line %d:%d): %s", line, column, cause)
}

// wordAt returns the text from an offset to the next delimiter.
func (r jsonReader) wordAt(offset int) []byte {
	rest := r.in[offset:]
	if end := bytes.IndexAny(rest, " \t\r\n,:]}\""); end >= 0 {
		return rest[:end]
	}
	return rest
}
