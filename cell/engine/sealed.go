package engine

import (
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell/tenancy"
)

// An encrypted payload is PayloadData whose content type is sealedMark, followed by the original
// kind and content type. The gateway rejects control characters in content types, so callers cannot
// forge one. The state treats it as opaque bytes: Apply, snapshots, migrations and digests need no
// encryption key.
const sealedMark = "\x00"

// An escaped payload is sealed without encryption: its data follows as many zeros as encryption
// would add. That keeps a caller's data apart from the markers of package damage.
const escapedMark = sealedMark + "e"

// Escaped returns the escaped form of a PayloadData.
func (p *Payload) Escaped() Payload {
	data := slices.Concat(make([]byte, tenancy.SealedOverheadBytes), p.Data)
	return Payload{Kind: PayloadData, ContentType: escapedMark + p.ContentType, Data: data}
}

// Unescaped returns the original of an escaped payload, or false if p is not escaped.
func (p *Payload) Unescaped() (Payload, bool) {
	contentType, escaped := strings.CutPrefix(p.ContentType, escapedMark)
	if !escaped || len(p.Data) < tenancy.SealedOverheadBytes {
		return Payload{}, false
	}
	data := p.Data[tenancy.SealedOverheadBytes:]
	return Payload{Kind: PayloadData, ContentType: contentType, Data: data}, true
}

// SealedType returns the content type that p has once it is encrypted.
func (p *Payload) SealedType() string {
	if p.Kind == PayloadJSON {
		return sealedMark + "j"
	}
	return sealedMark + "d" + p.ContentType
}

// Unsealed returns the original kind and content type of an encrypted payload, without data. It
// returns false if contentType does not mark an encrypted payload.
func Unsealed(contentType string) (Payload, bool) {
	if !sealed(contentType) {
		return Payload{}, false
	}
	if contentType[1] == 'j' {
		return Payload{Kind: PayloadJSON}, true
	}
	return Payload{Kind: PayloadData, ContentType: contentType[2:]}, true
}

func sealed[T string | []byte](contentType T) bool {
	return len(contentType) > 1 && contentType[0] == sealedMark[0]
}

// Sealed reports whether the payload is encrypted or escaped.
func (c Content) Sealed() bool {
	_, _, media := c.takePayload()
	return sealed(media)
}

// WithPayload returns the content with another payload.
func (c Content) WithPayload(p Payload) Content {
	c.takePayload()
	return joinContent(p, c)
}

// Payload returns the content's payload. Its data is not copied.
func (c Content) Payload() Payload {
	kind, data, media := c.takePayload()
	return Payload{Kind: kind, ContentType: string(media), Data: data}
}

// sentBytes returns a payload's size before encryption, which quotas use.
func sentBytes(size int, media []byte) int {
	if sealed(media) {
		return max(0, size-tenancy.SealedOverheadBytes)
	}
	return size
}
