package cellserver_test

import (
	"testing"
	"testing/synctest"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/replica"
)

func TestTimerTurnsComeWithLevel4(t *testing.T) {
	for level, want := range map[int]bool{cell.Level3: false, cell.Level4: true} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, func(c *cellserver.Config) { c.Leader.Level = level })
			synctest.Wait()
			w.View(func(v replica.View) {
				if got := v.State.Limits().TimerTurns; got != want {
					t.Errorf("at level %d, TimerTurns is %v", level, got)
				}
			})
		})
	}
}
