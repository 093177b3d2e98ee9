package consensus

import "errors"

// Interrupted reports whether a call failed for a passing reason, such as an election or a
// shutdown. The caller retries, and an operator has nothing to repair.
func Interrupted(err error) bool {
	if errors.Is(err, ErrTooLarge) || errors.Is(err, ErrStore) || errors.Is(err, ErrCorrupt) {
		return false
	}
	return errors.Is(err, ErrUnknown) || errors.Is(err, ErrNotApplied)
}
