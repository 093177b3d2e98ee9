package cellserver

import (
	"testing"
	"testing/synctest"

	"github.com/fairlead/fairlead/cell"
)

func TestTimerTurnsComeWithLevel4(t *testing.T) {
	for level, want := range map[int]bool{cell.Level3: false, cell.Level4: true} {
		synctest.Test(t, func(t *testing.T) {
			w := open(t, func(c *Config) { c.Leader.Level = level })
			synctest.Wait()
			w.mu.RLock()
			defer w.mu.RUnlock()
			if got := w.state.Limits().TimerTurns; got != want {
				t.Errorf("at level %d, TimerTurns is %v", level, got)
			}
		})
	}
}
