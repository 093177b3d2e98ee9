package controlserver

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"log/slog"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/identity"
)

const (
	secretPrefix = "flk_" // lets secret scanners find a committed key
	secretBytes  = 32     // 256 bits cannot be guessed, so a plain SHA-256 is safe to store
	secretMask   = "[secret]"
)

// Secret is an API key's secret. It is printed and logged as [secret], and only Reveal returns its
// text.
type Secret struct{ text string }

// NewSecret returns a fresh secret of 256 random bits.
func NewSecret() Secret {
	var b [secretBytes]byte
	_, _ = rand.Read(b[:]) // crashes the process instead of failing
	return Secret{secretPrefix + base64.RawURLEncoding.EncodeToString(b[:])}
}

// ParseSecret returns the secret with this text. It returns a *[cell.FieldError] if s does not have
// the format of [NewSecret]. The error does not quote s.
func ParseSecret(field, s string) (Secret, error) {
	text, ok := strings.CutPrefix(s, secretPrefix)
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	// The decoder skips line breaks
	if !ok || err != nil || len(b) != secretBytes || len(text) != base64.RawURLEncoding.EncodedLen(secretBytes) {
		return Secret{}, cell.Invalidf(field,
			"give flk_ followed by 43 characters, as shown when the key was created",
			"is not an API key secret")
	}
	return Secret{s}, nil
}

// ReadSecret is like [ParseSecret] for the text in a file that other users cannot read.
func ReadSecret(field, path string) (Secret, error) {
	text, err := identity.ReadSecret(path)
	if err != nil {
		return Secret{}, err
	}
	return ParseSecret(field, strings.TrimSpace(string(text)))
}

// ReadWorkerSecret is like [ReadSecret], but rejects the admin's secret. A secret identifies one API
// key, so either the workers or the admin would get the other's scopes.
func ReadWorkerSecret(field, path string, admin Secret) (Secret, error) {
	secret, err := ReadSecret(field, path)
	if err == nil && secret.Hash() == admin.Hash() {
		return Secret{}, cell.Invalidf(field,
			"give workers their own, such as worker.key from fairlead cluster prepare -o helm",
			"contains the admin API key")
	}
	return secret, err
}

// Reveal returns the text, to be shown once.
func (s Secret) Reveal() string { return s.text }

// Hash returns the stored form of the secret.
func (s Secret) Hash() [sha256.Size]byte { return sha256.Sum256([]byte(s.text)) }

// Format implements [fmt.Formatter] for every verb.
func (Secret) Format(f fmt.State, _ rune) {
	_, _ = fmt.Fprint(f, secretMask) // a Formatter cannot report errors
}

// LogValue implements [slog.LogValuer].
func (Secret) LogValue() slog.Value { return slog.StringValue(secretMask) }

// MarshalText implements [encoding.TextMarshaler], for JSON logs.
func (Secret) MarshalText() ([]byte, error) { return []byte(secretMask), nil }
