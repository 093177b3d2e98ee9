package controlserver

import (
	"context"
	"crypto/sha256"
	"iter"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
)

// This file keeps a deployment's admin key file from reviving an API key: see [state.Key.Mark].

// mark commits marks for the keys. It only logs a failure, which must prevent neither a revocation
// nor a server's start. The next change of a key, or the next start, tries again.
func (s *Server) mark(ctx context.Context, keys ...state.Key) {
	for _, k := range keys {
		if err := s.addMark(context.WithoutCancel(ctx), k); err != nil {
			s.cfg.Log.WarnContext(ctx, "cannot remember an API key permanently; "+
				"if it is revoked, remove it from the admin key file", "key", string(k.ID), "error", err)
			return
		}
	}
}

func (s *Server) addMark(ctx context.Context, k state.Key) error {
	if _, err := s.proposeInternal(ctx, k.Mark(s.instant())); err != nil {
		return err
	}

	for _, old := range s.machine.View().ExcessMarks() {
		revoke := command.RevokeKey{Key: old.ID, Time: s.instant()}
		if _, err := s.proposeInternal(ctx, revoke); err != nil {
			return err
		}
	}
	return nil
}

// recognize reports whether a secret that a deployment offers is, or ever was, an API key.
func (s *Server) recognize(ctx context.Context, hash [sha256.Size]byte) bool {
	view := s.machine.View()
	if view.Marked(hash) {
		return true
	}

	// An operator has put an existing key in the file. Its id does not show that, so mark it now.
	k, stored := view.KeyByHash(hash)
	if stored && !k.Supplied() && slices.Contains(k.Permissions, cell.PermissionAdmin) {
		s.mark(ctx, k)
	}
	return stored
}

func withoutMarks(rows iter.Seq[state.Key]) iter.Seq[state.Key] {
	return func(yield func(state.Key) bool) {
		for k := range rows {
			if !state.IsMark(k.ID) && !yield(k) {
				return
			}
		}
	}
}
