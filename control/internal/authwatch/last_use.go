package authwatch

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
)

// storedUseLag is how far the stored time of a key's last use may fall behind. A busy key thus
// costs the log a few bytes an hour, and still does not look unused to the next leader.
const storedUseLag = time.Hour

func (w *Watch) noteUse(now cell.Instant, k state.Key) {
	// The report arrives after the call, by when the key may have ended.
	w.used[k.ID] = min(now, cmp.Or(k.Revoked, now), cmp.Or(k.Expires, now))
	if w.lags(k) {
		w.unsaved[k.ID] = true
	}
}

func (w *Watch) lags(k state.Key) bool { return !within(storedUseLag, k.Used, w.used[k.ID]) }

// LastUse returns roughly when a key was last used, or 0 if no use is known.
func (w *Watch) LastUse(k state.Key) cell.Instant { return max(k.Used, w.used[k.ID]) }

// Unsaved returns the uses that should be stored next. It repeats them until v has them.
func (w *Watch) Unsaved(v state.View) (uses []command.KeyUse) {
	for _, id := range slices.Sorted(maps.Keys(w.unsaved)) {
		if len(uses) == command.KeyUsesMax {
			break
		}

		if k, ok := v.Key(id); ok && w.used[id] != 0 && w.lags(k) {
			uses = append(uses, command.KeyUse{Key: id, At: w.used[id]})
		} else {
			delete(w.unsaved, id)
		}
	}
	return uses
}
