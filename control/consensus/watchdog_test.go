package consensus

import (
	"testing"
	"testing/synctest"
	"time"
)

// The watchdog counts only time in which the process ran, so a suspended process does not trigger
// it.
func TestWatchdogCountsRunningTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const deadline = 3 * time.Second
		began := time.Now()
		fired := make(chan time.Duration, 1)
		w := watch(deadline, func(time.Duration) bool {
			fired <- time.Since(began)
			return false
		})
		w.mu.Lock()
		// As after a pause: the first step ends long after its time.
		w.due = w.due.Add(-30 * time.Second)
		w.mu.Unlock()
		if after := <-fired; after != deadline+deadline/watchdogSteps {
			t.Errorf("the watchdog fired after %v, want a step more than %v", after, deadline)
		}

		quiet := watch(deadline, func(time.Duration) bool {
			t.Error("a stopped watchdog fired")
			return false
		})
		time.Sleep(deadline - 1)
		quiet.stop()
		time.Sleep(deadline)
	})
}
