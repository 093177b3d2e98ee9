package gateway

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// jsonCodec differs from Connect's protojson codec in two ways. A request may contain a payload as
// inline JSON (see payload.go). An unknown field is an error that names the field, because a
// misspelled option that is silently ignored is hard to debug. Clients that must work across
// versions use the binary encoding, which preserves unknown fields.
type jsonCodec struct{ name string }

// Name implements connect.Codec.
func (c jsonCodec) Name() string { return c.name }

// Marshal implements connect.Codec.
func (c jsonCodec) Marshal(message any) ([]byte, error) { return c.MarshalAppend(nil, message) }

// MarshalAppend lets Connect reuse its buffers.
func (c jsonCodec) MarshalAppend(dst []byte, message any) ([]byte, error) {
	m, err := asProto(message)
	if err != nil {
		return nil, err
	}
	return protojson.MarshalOptions{}.MarshalAppend(dst, m)
}

// Unmarshal implements connect.Codec.
func (c jsonCodec) Unmarshal(data []byte, message any) error {
	m, err := asProto(message)
	if err != nil {
		return err
	}
	if len(data) == 0 {
		return errors.New("the body is empty: send a JSON object, at least {}")
	}

	data, err = quotePayloads(data, m.ProtoReflect().Descriptor())
	if err != nil {
		return err
	}

	if err := (protojson.UnmarshalOptions{}).Unmarshal(data, m); err != nil {
		fault := messageFault(data, m.ProtoReflect().Descriptor(), "")
		if fault != nil && utf8.Valid(data) {
			return fault
		}
		return fmt.Errorf("%s: %s", m.ProtoReflect().Descriptor().FullName(), withoutPrefix(err))
	}
	return nil
}

// withoutPrefix drops protojson's "proto:" prefix and the deliberately varying space after it.
func withoutPrefix(err error) string {
	s, ok := strings.CutPrefix(err.Error(), "proto:")
	if !ok {
		return s
	}
	return strings.TrimLeftFunc(s, unicode.IsSpace)
}

func asProto(message any) (proto.Message, error) {
	m, ok := message.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a protobuf message", message)
	}
	return m, nil
}
