package signin

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"time"
)

// purpose says what a sealed text is for. Each has its own key, so none can stand in for another.
type purpose string

const (
	forKey     purpose = "session of a key"
	forLink    purpose = "link"
	forAttempt purpose = "attempt at the provider"
)

// forPerson mixes in the client secret, because cells also know the cluster's secrets and must not
// be able to forge a person's session. They cannot forge an API key's session, because they lack
// its hash.
func (p *provider) forPerson() purpose {
	return purpose("session of a person " + p.Issuer + " " + string(p.ClientSecret))
}

func (p purpose) cipher(secret []byte) cipher.AEAD {
	derive := hmac.New(sha256.New, secret)
	derive.Write([]byte("fairlead console: " + p))
	block, _ := aes.NewCipher(derive.Sum(nil))     // 32 bytes are a valid key
	aead, _ := cipher.NewGCMWithRandomNonce(block) // and this is AES
	return aead
}

// seal encrypts and signs content, as text for a cookie or a URL.
func (s *Server) seal(p purpose, expires time.Time, content []byte) string {
	plain := append(binary.BigEndian.AppendUint64(nil, uint64(expires.UnixNano())), content...)
	sealed := p.cipher(s.cfg.Secrets()[0]).Seal(nil, nil, plain, nil)
	return base64.RawURLEncoding.EncodeToString(sealed)
}

// open reverses seal. It returns false if the text has expired or has another purpose.
func (s *Server) open(p purpose, text string) (expires time.Time, content []byte, ok bool) {
	sealed, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil {
		return time.Time{}, nil, false
	}
	for _, secret := range s.cfg.Secrets() {
		if plain, err := p.cipher(secret).Open(nil, nil, sealed, nil); err == nil && len(plain) >= 8 {
			expires = time.Unix(0, int64(binary.BigEndian.Uint64(plain)))
			return expires, plain[8:], time.Now().Before(expires)
		}
	}
	return time.Time{}, nil, false
}
