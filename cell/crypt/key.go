package crypt

import (
	"crypto/cipher"
	"crypto/subtle"
	"encoding/binary"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// hourBytes is the size of the hour that precedes the nonce, ciphertext and tag.
const hourBytes = 4

// Key is a tenant's data key.
//
// GCM with random nonces is safe for 2^32 messages under one key, which a large tenant sends in
// days. Each hour therefore uses its own key, derived from this one.
type Key struct {
	secret   []byte
	blinding cipher.Block
	hours    [4]atomic.Pointer[hourKey] // a cache, indexed by hour modulo its size
}

type hourKey struct {
	hour uint32
	aead cipher.AEAD
}

func (k *Key) of(hour uint32) cipher.AEAD {
	slot := &k.hours[int(hour%uint32(len(k.hours)))]
	h := slot.Load()
	if h == nil || h.hour != hour {
		h = &hourKey{hour, newAEAD(derive(k.secret, "hour "+strconv.FormatUint(uint64(hour), 10)))}
		slot.Store(h)
	}
	return h.aead
}

// Seal encrypts data, which grows by [tenancy.SealedOverheadBytes]. Open needs the same label.
func (k *Key) Seal(now cell.Instant, data []byte, label string) []byte {
	hour := uint32(time.Duration(now) / time.Hour) //nolint:gosec // any number would do
	sealed := make([]byte, hourBytes, len(data)+tenancy.SealedOverheadBytes)
	binary.BigEndian.PutUint32(sealed, hour)
	return k.of(hour).Seal(sealed, nil, data, []byte(label))
}

// Open decrypts the output of Seal, or returns [ErrDamaged].
func (k *Key) Open(sealed []byte, label string) ([]byte, error) {
	if len(sealed) < tenancy.SealedOverheadBytes {
		return nil, ErrDamaged
	}
	data, err := k.of(binary.BigEndian.Uint32(sealed)).Open(nil, nil, sealed[hourBytes:],
		[]byte(label))
	if err != nil {
		return nil, ErrDamaged
	}
	return data, nil
}

// Blind maps a hash to one that only the key's holder can compute. A plain hash of a payload would
// let anyone who reads the disk test guesses, such as every six-digit code.
func (k *Key) Blind(hash [16]byte) [16]byte {
	k.blinding.Encrypt(hash[:], hash[:])
	return hash
}

// Equal reports whether both are the same key, however they were wrapped.
func (k *Key) Equal(other *Key) bool {
	return subtle.ConstantTimeCompare(k.secret, other.secret) == 1
}
