package leader

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

// The rate before a burst says how few jobs there were, and not how fast the workers are.
func TestRetryDelayDoesNotOutlastABurst(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const backlog = 10_000
		var r drainRate
		now, ended := epoch, uint64(0)
		pass := func(seconds int, perSecond uint64) {
			for range seconds {
				now, ended = now.Add(time.Second), ended+perSecond
				r.observe(now, ended)
			}
		}

		for range 3 {
			pass(rapid.IntRange(1, 100).Draw(t, "quiet"), rapid.Uint64Range(0, 20).Draw(t, "trickle"))
			pass(rapid.IntRange(0, 3000).Draw(t, "idle"), 0)
			pass(3*int(retryAfterMax.Seconds()), rapid.Uint64Range(0, 1).Draw(t, "last"))

			began, end := now, now.Add(time.Duration(rapid.IntRange(1, 300).Draw(t, "full"))*time.Second)
			perSecond := rapid.Uint64Range(0, 1000).Draw(t, "rate")
			for now < end {
				delay := r.wait(now, backlog)
				if most := min(retryAfterMax, max(retryAfterMin, now.Sub(began))); delay > most {
					t.Fatalf("the delay after %v is %v, want at most %v", now.Sub(began), delay, most)
				}
				pass(int(delay.Seconds()), perSecond)
			}
		}
	})
}

func TestRetryDelayGrowsWhileTheBacklogStaysFull(t *testing.T) {
	r, now := drainRate{perSecond: 1}, epoch
	var delay time.Duration
	for range 8 {
		delay = r.wait(now, 10_000)
		now = now.Add(delay + delay/2) // clients add jitter
	}
	if delay != retryAfterMax {
		t.Errorf("the eighth delay is %v, want %v", delay, retryAfterMax)
	}
}
