package identity

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// TokenPrefix begins every join token.
const TokenPrefix = "flj_"

const tokenSecretBytes = 32

// Token is a join token. It prints as a mask; [Token.Reveal] has the text.
type Token struct {
	text        string
	fingerprint [sha256.Size]byte
}

// NewToken returns a token made of the CA's fingerprint, so that an agent cannot be lured to
// another cluster, and 256 random bits.
func NewToken(fingerprint [sha256.Size]byte) Token {
	secret := make([]byte, tokenSecretBytes)
	_, _ = rand.Read(secret) // crashes the process instead of failing
	text := base64.RawURLEncoding.EncodeToString(append(fingerprint[:], secret...))
	return Token{text: TokenPrefix + text, fingerprint: fingerprint}
}

// ParseToken parses a join token. For invalid input it returns a *[cell.FieldError] that names
// field but does not quote the input.
func ParseToken(field, s string) (Token, error) {
	text, ok := strings.CutPrefix(s, TokenPrefix)
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	// Decoding skips line breaks, but a token's text must be canonical because its hash covers the
	// text.
	if !ok || err != nil || len(b) != sha256.Size+tokenSecretBytes ||
		base64.RawURLEncoding.EncodeToString(b) != text {
		return Token{},
			cell.Invalidf(field,
				"give flj_ followed by 86 characters, as fairlead cluster token printed it",
				"is not a join token")
	}
	return Token{text: s, fingerprint: [sha256.Size]byte(b)}, nil
}

// Reveal returns the text.
func (t Token) Reveal() string { return t.text }

// Hash returns the stored form of the token.
func (t Token) Hash() [sha256.Size]byte { return sha256.Sum256([]byte(t.text)) }

// Fingerprint returns the SHA-256 of the authority's certificate that it pins.
func (t Token) Fingerprint() [sha256.Size]byte { return t.fingerprint }

// Format implements [fmt.Formatter] for every verb: it hides the token.
func (t Token) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte("(join token)")) }
