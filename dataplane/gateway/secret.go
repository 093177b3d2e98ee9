package gateway

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"strings"
)

const (
	bearer             = "bearer "
	secretMask         = "[secret]"
	authorizationBytes = 512 // LimitAuthorizationSize; an API key has only 47 bytes
)

// Secret is an API key's secret. However it is printed or logged, it shows as [secret].
type Secret string

// Format implements [fmt.Formatter] for every verb.
func (Secret) Format(s fmt.State, _ rune) {
	_, _ = fmt.Fprint(s, secretMask) // a Formatter cannot report errors
}

// LogValue implements [slog.LogValuer].
func (Secret) LogValue() slog.Value { return slog.StringValue(secretMask) }

// MarshalText implements [encoding.TextMarshaler], for JSON logs.
func (Secret) MarshalText() ([]byte, error) { return []byte(secretMask), nil }

// Hash returns the hash under which a [Directory] finds the secret.
func (s Secret) Hash() [sha256.Size]byte { return sha256.Sum256([]byte(s)) }

// secretOf extracts the secret from an Authorization header.
func secretOf(header string) (Secret, error) {
	switch {
	case header == "":
		return "", rejectKey("the request has no API key: send Authorization: Bearer KEY")
	case len(header) > authorizationBytes:
		return "", rejectKey(
			"the Authorization header has %d bytes, but the limit is %d (%s): send "+
				"Authorization: Bearer KEY",
			len(header), authorizationBytes, LimitAuthorizationSize)
	case len(header) <= len(bearer) || !strings.EqualFold(header[:len(bearer)], bearer):
		return "", rejectKey(
			"the Authorization header has no bearer key: send Authorization: Bearer KEY")
	}
	return Secret(strings.TrimSpace(header[len(bearer):])), nil
}
