package tenancy

import "strings"

// DataKey is the encryption key for a tenant's payloads and results, wrapped by one of the
// operator's master keys. Its format is the master key's ID, a dot, and the wrapped key. Empty
// means none.
type DataKey string

// Master returns the id of the master key that wraps k.
func (k DataKey) Master() string {
	id, _, _ := strings.Cut(string(k), ".")
	return id
}

// SealedOverheadBytes is the size that encryption adds to a payload: an hour, a nonce and a tag.
const SealedOverheadBytes = 4 + 12 + 16
