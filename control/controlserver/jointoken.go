package controlserver

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	joinTokenPrefix = "flj_"
	joinTokenBytes  = 32

	joinTokenLifetime    = time.Hour
	joinTokenLifetimeMin = time.Minute
	joinTokenLifetimeMax = 24 * time.Hour
)

// newJoinToken returns the CA's fingerprint, so that an agent cannot be lured to another cluster,
// followed by 256 random bits.
func newJoinToken(authority [sha256.Size]byte) Secret {
	b := make([]byte, sha256.Size+joinTokenBytes)
	copy(b, authority[:])
	_, _ = rand.Read(b[sha256.Size:]) // crashes the process instead of failing
	return Secret{joinTokenPrefix + base64.RawURLEncoding.EncodeToString(b)}
}

// parseJoinToken returns a *[cell.FieldError] if s does not have the format of newJoinToken. The
// error does not quote s.
func parseJoinToken(s string) (Secret, error) {
	text, ok := strings.CutPrefix(s, joinTokenPrefix)
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if !ok || err != nil || len(b) != sha256.Size+joinTokenBytes {
		return Secret{}, cell.Invalidf("token",
			"give flj_ followed by 86 characters, as fairlead cluster token printed it",
			"is not a join token")
	}
	return Secret{s}, nil
}
