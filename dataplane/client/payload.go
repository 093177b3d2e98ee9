package client

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The default content types of payloads.
const (
	ContentTypeJSON  = "application/json"
	ContentTypeBytes = "application/octet-stream"
)

// Payload is a job's input or result: either the exact text of a JSON document, or bytes with a
// content type. The zero value means no payload. A Payload is read-only and does not copy the slice
// that it was made from.
type Payload struct {
	body        []byte
	contentType string
	isJSON      bool
	err         error
}

// JSON returns v encoded as a JSON payload. A json.RawMessage is used verbatim, apart from a
// leading byte order mark, which preserves field order and numbers above 2^53. An encoding error is
// returned by the call that uses the payload.
func JSON(v any) Payload {
	if raw, ok := v.(json.RawMessage); ok {
		raw = bytes.TrimPrefix(raw, []byte("\uFEFF"))
		p := Payload{body: bytes.TrimSpace(raw), contentType: ContentTypeJSON, isJSON: true}
		if !json.Valid(raw) {
			p.err = badField("payload", "is not a JSON document",
				"send it with Bytes and its content type, or correct it")
		}
		return p
	}

	text, err := json.Marshal(v)
	if err != nil {
		return Payload{err: badField("payload", fmt.Sprintf("cannot be encoded as JSON: %v", err),
			"give a value that encoding/json accepts").because(err)}
	}
	return Payload{body: text, contentType: ContentTypeJSON, isJSON: true}
}

// Bytes returns a binary payload. An empty contentType means application/octet-stream.
func Bytes(contentType string, b []byte) Payload {
	return Payload{body: b, contentType: cmp.Or(contentType, ContentTypeBytes)}
}

// Encode returns a Payload as is, a []byte as a binary payload, and any other value as JSON.
func Encode(value any) Payload {
	switch v := value.(type) {
	case Payload:
		return v
	case []byte:
		return Bytes("", v)
	default:
		return JSON(v)
	}
}

// Decode reverses [Encode]. It returns an error if p does not fit T.
func Decode[T any](p Payload) (value T, err error) {
	switch v := any(&value).(type) {
	case *Payload:
		*v = p
	case *[]byte:
		*v = p.Body()
	default:
		err = p.Decode(v)
	}
	return value, err
}

// IsZero reports whether p is the zero Payload.
func (p Payload) IsZero() bool { return p.contentType == "" && p.err == nil }

// IsJSON reports whether p is a JSON document.
func (p Payload) IsJSON() bool { return p.isJSON }

// ContentType returns the media type, or "" for the zero Payload.
func (p Payload) ContentType() string { return p.contentType }

// Body returns the text of the document or the bytes. The caller must not change them.
func (p Payload) Body() []byte { return p.body }

// Err returns the error from encoding the payload, if any.
func (p Payload) Err() error { return p.err }

// Decode unmarshals the JSON document into v. A *json.RawMessage receives the exact text, and the
// zero Payload decodes as null. It returns an error if p is not JSON or does not fit v.
func (p Payload) Decode(v any) error {
	switch {
	case p.err != nil:
		return p.err
	case p.IsZero():
		return json.Unmarshal([]byte("null"), v)
	case !p.isJSON:
		return badField("payload", fmt.Sprintf("is %.60s, not JSON", p.contentType),
			"read it with Body")
	default:
		return json.Unmarshal(p.body, v)
	}
}

// Proto returns the wire form of p, or nil for the zero Payload. It returns an *[Error] if p cannot
// be encoded.
func (p Payload) Proto() (*pb.Payload, error) {
	switch {
	case p.err != nil:
		return nil, p.err
	case p.IsZero():
		return nil, nil
	case p.isJSON:
		if !utf8.Valid(p.body) {
			return nil, badField("payload", "is JSON in an encoding other than UTF-8",
				"encode it as UTF-8, or send it with Bytes")
		}
		return &pb.Payload{Body: &pb.Payload_Json{Json: string(p.body)}}, nil
	default:
		if !utf8.ValidString(p.contentType) {
			return nil, badField("payload.content_type", "is not UTF-8", "give a media type")
		}
		return &pb.Payload{Body: &pb.Payload_Data{Data: p.body}, ContentType: p.contentType}, nil
	}
}

// PayloadOf converts a payload from its wire form. It returns the zero Payload if p is nil or has
// no body.
func PayloadOf(p *pb.Payload) Payload {
	switch body := p.GetBody().(type) {
	case *pb.Payload_Json:
		return Payload{body: []byte(body.Json), contentType: ContentTypeJSON, isJSON: true}
	case *pb.Payload_Data:
		return Bytes(p.GetContentType(), body.Data)
	default:
		return Payload{}
	}
}
