package engine

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// Content is the data that a job carries to its worker: payload, labels and trace context. The
// gateway encodes it once, as those fields of the API's JobLease message, in that order. The state
// stores the bytes and a lease response appends them. The log, snapshots and exports carry them
// unchanged, or as separate fields if the job was accepted without [SubmitFact.Packed].
//
// Content never changes once it is in the state. The deadline and the idempotency key, which Apply
// may clear, are therefore not part of it.
type Content []byte

// clone returns a copy that does not retain c's backing array.
func (c Content) clone() Content { return append(Content(nil), c...) }

// Parts is a decoded Content.
type Parts struct {
	Payload     Payload
	Labels      []Label // sorted by name
	Traceparent string
}

// Field numbers of the API. They are part of the log's format. Within a payload, the number of the
// body is its PayloadKind.
const (
	leasePayload       = 6
	leaseLabel         = 8
	leaseTraceparent   = 11
	payloadContentType = 3
	labelName          = 1
	labelValue         = 2
)

// Pack returns the parts as a Content.
func (p Parts) Pack() Content {
	size := 0
	if p.Payload.Kind != PayloadNone {
		size += fieldBytes(p.Payload.size())
	}
	for _, l := range p.Labels {
		size += fieldBytes(l.size())
	}
	return p.Append(slices.Grow([]byte(nil), size+optionalBytes(p.Traceparent)))
}

// Append appends the bytes of the parts' Content to dst.
func (p Parts) Append(dst []byte) []byte {
	if p.Payload.Kind != PayloadNone {
		dst = appendHead(dst, leasePayload, p.Payload.size())
		dst = appendField(dst, byte(p.Payload.Kind), p.Payload.Data)
		dst = appendOptional(dst, payloadContentType, p.Payload.ContentType)
	}
	for _, l := range p.Labels {
		dst = appendHead(dst, leaseLabel, l.size())
		dst = appendField(appendField(dst, labelName, l.Name), labelValue, l.Value)
	}
	return appendOptional(dst, leaseTraceparent, p.Traceparent)
}

// joinContent returns a content made of a payload and the encoded fields that follow it.
func joinContent(p Payload, rest Content) Content {
	if p.Kind == PayloadNone {
		return rest.clone()
	}
	b := make([]byte, 0, fieldBytes(p.size())+len(rest))
	return append(Parts{Payload: p}.Append(b), rest...)
}

func (p *Payload) size() int { return fieldBytes(len(p.Data)) + optionalBytes(p.ContentType) }
func (l Label) size() int    { return fieldBytes(len(l.Name)) + fieldBytes(len(l.Value)) }

// Parts decodes the content. The payload's data is not copied.
func (c Content) Parts() Parts {
	var p Parts
	kind, data, media := c.takePayload()
	p.Payload = Payload{Kind: kind, ContentType: string(media), Data: data}
	for name, value, ok := c.takeLabel(); ok; name, value, ok = c.takeLabel() {
		p.Labels = append(p.Labels, Label{string(name), string(value)})
	}
	p.Traceparent = c.Traceparent()
	return p
}

// PayloadBytes returns the size of the payload's data as it was sent.
func (c Content) PayloadBytes() int {
	kind, data, media := c.takePayload()
	return sentBytes(dataBytes(kind, data), media)
}

// DataBytes returns the size of the payload's data as the cell stores it, which includes the
// overhead of encryption. It is the same whether the data is in memory or on disk.
func (c Content) DataBytes() int {
	kind, data, _ := c.takePayload()
	return dataBytes(kind, data)
}

// Traceparent returns the job's trace context. It does not allocate if there is none.
func (c Content) Traceparent() string {
	c.take(leasePayload)
	for more := true; more; {
		_, more = c.take(leaseLabel)
	}
	trace, _ := c.take(leaseTraceparent)
	return string(trace)
}

// HasLabel reports whether the job has the label, with that value.
func (c Content) HasLabel(l Label) bool {
	value, found := c.label(l.Name)
	return found && string(value) == l.Value
}

// label returns the value of a label without copying it.
func (c Content) label(wanted string) (value []byte, found bool) {
	c.take(leasePayload)
	for name, value, ok := c.takeLabel(); ok; name, value, ok = c.takeLabel() {
		if string(name) == wanted {
			return value, true
		}
	}
	return nil, false
}

// AppendToLease appends the content to the bytes of a JobLease. It adds the payload's default
// content type, which is not worth storing with every job.
func (c Content) AppendToLease(dst []byte) []byte {
	rest := c
	kind, data, media := rest.takePayload()
	if len(media) > 0 {
		return append(dst, c...)
	}
	payload := Payload{Kind: kind, ContentType: kind.ContentType(), Data: data}
	return append(Parts{Payload: payload}.Append(dst), rest...)
}

// measure returns the number of bytes that the sender wrote, and whether the content may appear in
// a file. Framing is excluded so that both encodings of a job have the same backlog size.
func (c Content) measure() (n int, valid bool) {
	kind, data, media := c.takePayload()
	for name, value, ok := c.takeLabel(); ok; name, value, ok = c.takeLabel() {
		n += len(name) + len(value)
	}
	trace, _ := c.take(leaseTraceparent)
	return n + dataBytes(kind, data) + len(media) + len(trace), len(c) == 0 && kind != payloadStub
}

// takePayload consumes the payload at the front of c. Like takeLabel and take, it leaves c
// unchanged if the next field is different or malformed.
func (c *Content) takePayload() (kind PayloadKind, data, media []byte) {
	rest := *c
	body, _ := rest.take(leasePayload)
	for _, kind := range [...]PayloadKind{PayloadJSON, PayloadData, payloadStub} {
		if data, ok := body.take(byte(kind)); ok {
			media, _ = body.take(payloadContentType)
			if len(body) > 0 || (kind == payloadStub && len(data) != stubBytes) {
				break
			}
			*c = rest
			return kind, data, media
		}
	}
	return PayloadNone, nil, nil
}

func (c *Content) takeLabel() (name, value []byte, ok bool) {
	rest := *c
	body, ok := rest.take(leaseLabel)
	name, _ = body.take(labelName)
	value, _ = body.take(labelValue)
	if !ok || len(body) > 0 {
		return nil, nil, false
	}
	*c = rest
	return name, value, true
}

func (c *Content) take(field byte) (Content, bool) {
	b := *c
	if len(b) == 0 || b[0] != tag(field) {
		return nil, false
	}
	size, n := binary.Uvarint(b[1:])
	if n <= 0 || size > uint64(len(b[1+n:])) {
		return nil, false
	}
	b = b[1+n:]
	*c = b[size:]
	return b[:size:size], true
}

// tag is protobuf's tag of a length-delimited field whose number is below 16.
func tag(field byte) byte { return field<<3 | 2 }

func appendHead(dst []byte, field byte, size int) []byte {
	return binary.AppendUvarint(append(dst, tag(field)), uint64(size))
}

func appendField[T string | []byte](dst []byte, field byte, value T) []byte {
	return append(appendHead(dst, field, len(value)), value...)
}

func appendOptional[T string | []byte](dst []byte, field byte, value T) []byte {
	if len(value) == 0 {
		return dst
	}
	return appendField(dst, field, value)
}

func fieldBytes(size int) int { return 1 + (bits.Len(uint(size)|1)+6)/7 + size }

func optionalBytes[T string | []byte](value T) int {
	if len(value) == 0 {
		return 0
	}
	return fieldBytes(len(value))
}
