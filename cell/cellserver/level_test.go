package cellserver_test

import (
	"testing"
	"testing/synctest"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/replica"
)

// The feature level reaches the current and every later leader, and never falls.
func TestLevelReachesTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, atLevelMin)
		leads := func(want int) {
			t.Helper()
			w.View(func(v replica.View) {
				if got := v.Leader.Level(); got != want {
					t.Errorf("the leader's level is %d, want %d", got, want)
				}
			})
		}
		leads(cell.LevelMin)
		w.RaiseLevel(cell.LevelMin + 1)
		w.RaiseLevel(cell.LevelMin)
		leads(cell.LevelMin + 1)
		w.Follow()
		if err := w.Lead(w.log); err != nil {
			t.Fatal(err)
		}
		leads(cell.LevelMin + 1)
	})
}
