package gateway

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// quotePayloads rewrites data, a JSON message of type d, so that the json field of every
// [pb.Payload] is a string. An inline value becomes a string of its exact text, so that the
// worker sees the same numbers and whitespace. It returns data itself if nothing changes.
//
// It follows the schema, so a label or payload member that happens to be named json is left alone.
//
// It rejects invalid JSON anywhere in data. [measure] stops at such an error, while protojson reads
// past some, such as the number 1e, and would decode the rest without a limit on its memory.
func quotePayloads(data []byte, d protoreflect.MessageDescriptor) ([]byte, error) {
	q := quoter{jsonReader: newJSONReader(data)}
	if err := q.message(d); err != nil {
		name := "the body"
		if q.inPayload {
			name = string(q.path)
		}
		return nil, errors.New(name + " " + q.problem(err))
	}

	if rest := bytes.TrimLeft(data[q.InputOffset():], " \t\r\n"); len(rest) > 0 {
		offset := int64(len(data) - len(rest))
		return nil, errors.New("the body " + q.syntaxProblem(offset, "text follows the value"))
	}
	if q.out == nil {
		return data, nil
	}
	return append(q.out, data[q.copied:]...), nil
}

// holdsPayload reports whether a message of type d can contain a payload. The depth limit guards
// against recursive types.
func holdsPayload(d protoreflect.MessageDescriptor, depth int) bool {
	const typesMax = 8
	if isPayload(d) {
		return true
	}
	if depth == typesMax {
		return false
	}

	fields := d.Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.Message() != nil && !f.IsMap() && holdsPayload(f.Message(), depth+1) {
			return true
		}
	}
	return false
}

func isPayload(d protoreflect.MessageDescriptor) bool {
	return d.FullName() == (*pb.Payload)(nil).ProtoReflect().Descriptor().FullName()
}

// quoter reads its input once, and starts copying to out only at the first value that it changes.
type quoter struct {
	jsonReader

	out       []byte
	copied    int    // in[:copied] has been written to out
	path      []byte // path of the current field, for errors
	inPayload bool   // the current field is a payload's JSON
}

// message reads a JSON object as a message of type d. It leaves other values to protojson.
func (q *quoter) message(d protoreflect.MessageDescriptor) error {
	if q.PeekKind() != '{' {
		return q.skip()
	}

	payload, before := isPayload(d), len(q.path)
	return q.members(func(name string) error {
		f := fieldNamed(d, name)
		if f == nil {
			return q.skip()
		}

		q.path = q.path[:before]
		if before > 0 {
			q.path = append(q.path, '.')
		}
		q.path = append(q.path, f.Name()...)

		switch {
		case payload && f.Name() == "json":
			return q.quote()
		case f.Message() == nil || f.IsMap() || !holdsPayload(f.Message(), 0):
			return q.skip()
		case f.IsList():
			return q.list(f.Message())
		default:
			return q.message(f.Message())
		}
	})
}

func (q *quoter) list(d protoreflect.MessageDescriptor) error {
	if q.PeekKind() != '[' {
		return q.skip()
	}

	before, i := len(q.path), 0
	return q.elements(func() error {
		q.path = fmt.Appendf(q.path[:before], "[%d]", i)
		i++
		return q.message(d)
	})
}

// fieldNamed finds a field as protojson does, by its JSON name or its proto name.
func fieldNamed(d protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	if f := d.Fields().ByJSONName(name); f != nil {
		return f
	}
	return d.Fields().ByTextName(name)
}

// quote reads a value and, unless it is a string, writes it as a string of its text.
func (q *quoter) quote() error {
	if q.PeekKind() == '"' {
		return q.skip()
	}

	q.inPayload = true
	raw, err := q.value()
	if err != nil {
		return err
	}

	if q.out == nil {
		q.out = make([]byte, 0, len(q.in)+len(q.in)/8+16)
	}
	end := int(q.InputOffset())
	q.out = append(q.out, q.in[q.copied:end-len(raw)]...)

	// Repeated growth costs several times more.
	q.out, err = jsontext.AppendQuote(slices.Grow(q.out, len(raw)+quotedOverhead(raw)+2), raw)
	if err != nil {
		return errors.New("is not valid UTF-8: send text as UTF-8, or other bytes as data")
	}

	// The decoder ends a number such as 01 early, and its next error then belongs to this payload.
	q.copied, q.inPayload = end, len(q.wordAt(end)) > 0
	return nil
}

// quotedOverhead returns the number of bytes that escaping adds to valid JSON.
func quotedOverhead(text []byte) int {
	n := 0
	for _, c := range []byte("\"\\\t\r\n") {
		n += bytes.Count(text, []byte{c})
	}
	return n
}
