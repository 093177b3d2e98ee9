package engine

import "github.com/fairlead/fairlead/cell"

// An encrypted payload is data whose content type is sealedMark, then the kind of what it was, then
// its content type. The door refuses control characters there, so no caller can write one. The
// state treats it as any other bytes: applying, snapshots, moves and digests need no key.
const sealedMark = "\x00"

// SealedType returns the content type that p has once it is encrypted.
func (p *Payload) SealedType() string {
	if p.Kind == PayloadJSON {
		return sealedMark + "j"
	}
	return sealedMark + "d" + p.ContentType
}

// Unsealed returns, without its data, the payload that an encrypted one with this content type was.
// It returns false for the content type of one that is not encrypted.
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

// Sealed reports whether the payload is encrypted.
func (c Content) Sealed() bool {
	_, _, media := c.takePayload()
	return sealed(media)
}

// WithPayload returns the content with another payload.
func (c Content) WithPayload(p Payload) Content {
	room := make([]byte, 0, len(c))
	c.takePayload()
	return append(Parts{Payload: p}.Append(room), c...)
}

// Payload returns the content's payload. Its data is not copied.
func (c Content) Payload() Payload {
	kind, data, media := c.takePayload()
	return Payload{Kind: kind, ContentType: string(media), Data: data}
}

// sentBytes returns the size that a payload had when it was sent, which is what quotas count.
func sentBytes(data, media []byte) int {
	if sealed(media) {
		return max(0, len(data)-cell.SealedOverheadBytes)
	}
	return len(data)
}
