package replica

import (
	"errors"
	"log/slog"
)

// Severity returns the level at which to log a failed entry or call. A logged error raises an
// alert, so the effects of an ordinary change of leader are warnings.
func (r *Replica) Severity(err error) slog.Level {
	switch {
	case errors.Is(err, errUnconfirmed), errors.Is(err, errOvertaken),
		errors.Is(err, ErrStopping), errors.Is(err, ErrNotLeading):
		return slog.LevelWarn
	case r.cfg.Interrupted != nil && r.cfg.Interrupted(err):
		return slog.LevelWarn
	default:
		return slog.LevelError
	}
}
