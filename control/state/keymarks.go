package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
)

// Ended API keys are forgotten after KeysEndedMax others. But a deployment offers the secret in its
// admin key file at every start, and a forgotten secret would look new. A *mark* therefore records
// that a secret has been an API key.
//
// A mark is a row in the table of keys that has no expiry and that no secret matches. It needs no
// feature level, because every release stores, replicates and backs up such a row in the same way.
// For that reason, Apply must never treat a mark differently from an API key.

// These begin the ids of the API keys whose secrets a deployment supplies.
const (
	KeyPrefixServer  = "key_admin-"
	KeyPrefixDev     = "key_dev-"
	KeyPrefixCluster = "key_bootstrap"
)

const markPrefix = "mark_"

// Marks count toward KeysPlatformMax, so they have limits of their own.
const (
	// MarksMax limits the marks. Beyond it, each new one replaces the oldest.
	MarksMax = 200
	// From this many marks, or live platform keys, only secrets that a deployment has supplied get a
	// mark. Other admin keys can thus neither push such a mark out nor fill the table.
	precautionaryMarksMax = MarksMax / 2
	precautionaryKeysMax  = KeysPlatformMax / 2
)

func markID(secret [sha256.Size]byte) command.KeyID {
	return command.KeyID(markPrefix + hex.EncodeToString(secret[:16]))
}

// IsMark reports whether an id names a mark instead of an API key.
func IsMark(id command.KeyID) bool { return strings.HasPrefix(string(id), markPrefix) }

// Marked reports whether the secret with this hash has a mark.
func (v View) Marked(hash [sha256.Size]byte) bool { return v.keys.Has(string(markID(hash))) }

// Mark returns the command that marks the key's secret.
func (k Key) Mark(now cell.Instant) command.CreateKey {
	// Finding a secret for the inverted hash is as hard as finding any API key from its hash.
	return command.CreateKey{
		Key: markID(k.Hash), Hash: inverted(k.Hash), Time: now,
		Description: "has no secret, and keeps a revoked API key from being added again",
		// A row needs a scope.
		Permissions: []cell.Permission{cell.PermissionWork}, Operations: []cell.Operation{"none"},
	}
}

func inverted(hash [sha256.Size]byte) [sha256.Size]byte {
	for i := range hash {
		hash[i] = ^hash[i]
	}
	return hash
}

// Supplied reports whether the key was created from a secret that a deployment supplied.
func (k Key) Supplied() bool {
	prefixes := []string{KeyPrefixServer, KeyPrefixDev, KeyPrefixCluster}
	return slices.ContainsFunc(prefixes, func(prefix string) bool {
		return strings.HasPrefix(string(k.ID), prefix)
	})
}

// KeysToMark returns the revoked platform keys that still need a mark. Any admin key gets one as a
// precaution, because it may have been put in the file since the last start.
func (v View) KeysToMark() []Key {
	var supplied, admins []Key
	var marks, live int
	for k := range v.KeysOf("", "") {
		switch {
		case IsMark(k.ID):
			marks++
		case k.LiveAt(v.head.clock):
			live++
		case k.Revoked == 0 || v.Marked(k.Hash):
		case k.Supplied():
			supplied = append(supplied, k)
		case slices.Contains(k.Permissions, cell.PermissionAdmin):
			admins = append(admins, k)
		}
	}

	spare := max(precautionaryMarksMax-marks, 0)
	if live >= precautionaryKeysMax {
		spare = 0
	}
	return append(supplied, admins[:min(spare, len(admins))]...)
}

// ExcessMarks returns the oldest marks beyond MarksMax, which the leader must revoke.
func (v View) ExcessMarks() []Key {
	marks := v.marks()
	slices.SortStableFunc(marks, func(a, b Key) int { return cmp.Compare(a.Created, b.Created) })
	return marks[:max(len(marks)-MarksMax, 0)]
}

func (v View) marks() (live []Key) {
	for k := range v.KeysOf("", markPrefix) {
		if IsMark(k.ID) && k.Revoked == 0 {
			live = append(live, k)
		}
	}
	return live
}

// hasForgotten reports whether the secret with this hash belonged to a key that has ended and been
// dropped.
func (v View) hasForgotten(hash [sha256.Size]byte) bool {
	_, stored := v.KeyByHash(hash)
	return !stored && v.Marked(hash)
}

// keepMarks copies the running state's marks into s, a state saved earlier.
func (s *State) keepMarks(running View) {
	for _, k := range running.marks() {
		s.keys.Put(k)
	}
}
