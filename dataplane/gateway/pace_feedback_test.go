package gateway

import (
	"testing"
	"time"
)

// The model cell answers a light tenant in base when it is idle, and takes added longer when a
// heavy tenant's request is running. The controller must meet the budget if that is possible,
// without pausing much longer than necessary.
func TestFeedbackFindsTheShortestPauses(t *testing.T) {
	const budget = 4 * time.Millisecond
	for _, every := range []time.Duration{time.Millisecond, feedbackWeightMax} {
		for _, c := range []struct{ base, added, want float64 }{
			{base: 1, added: 2, want: 0},
			{base: 1, added: 6, want: 1},
			{base: 2, added: 6, want: 2},
			{base: 9, added: 1, want: pacePause},
		} {
			f, now := latencyFeedback{budget: budget}, time.Unix(1e9, 0)
			for range 20_000 {
				now = now.Add(every)
				ms := c.base + c.added/(1+f.pause(now))
				f.observe(now, time.Duration(ms*float64(time.Millisecond)))
			}
			if got := f.pause(now); got < c.want-0.1 || got > c.want+0.1 {
				t.Errorf("%+v with a sample every %v: the pause factor is %.2f", c, every, got)
			}
		}
	}
}

func TestRareSubmissionsPauseLess(t *testing.T) {
	for every, paused := range map[time.Duration]bool{time.Second / 5: true, time.Second: false} {
		f, now := latencyFeedback{budget: LightLatencyDefault}, time.Unix(1e9, 0)
		for range 100 {
			now = now.Add(every)
			f.observe(now, 3*LightLatencyDefault)
		}
		if got := f.pause(now) > 0; got != paused {
			t.Errorf("a slow sample every %v: paused is %v, want %v", every, got, paused)
		}
	}
}

func TestOneSlowSubmissionPausesNoTenant(t *testing.T) {
	f, now := latencyFeedback{budget: LightLatencyDefault}, time.Unix(1e9, 0)
	for range 10 {
		now = now.Add(feedbackExpiry + time.Second)
		f.observe(now, time.Minute)
		if f.pause(now) != 0 {
			t.Fatalf("the pause factor is %v", f.pause(now))
		}
	}
}
