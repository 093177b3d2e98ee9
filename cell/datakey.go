package cell

import "strings"

// DataKey is the key that encrypts a tenant's payloads and results, wrapped by a master key of the
// operator: that key's id, a dot, and the wrapped key. Empty is none. It needs Level4.
type DataKey string

// Master returns the id of the master key that wraps k.
func (k DataKey) Master() string {
	id, _, _ := strings.Cut(string(k), ".")
	return id
}

// SealedOverheadBytes is what encryption adds to a payload: an hour, a nonce and a tag.
const SealedOverheadBytes = 4 + 12 + 16
