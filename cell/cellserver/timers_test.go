package cellserver_test

import (
	"testing"
	"testing/synctest"

	"github.com/fairlead/fairlead/cell/replica"
)

func TestLeaderLogsTheRuleOfTimerTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		synctest.Wait()
		w.View(func(v replica.View) {
			if !v.State.Limits().TimerTurns {
				t.Error("TimerTurns is not set")
			}
		})
	})
}
