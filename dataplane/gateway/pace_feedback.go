package gateway

import "time"

const (
	// feedbackGain is how fast the pause factor changes, per second, while light submissions take
	// twice their budget.
	feedbackGain = 4
	// feedbackExcessMax limits a sample's excess over the budget, as a multiple of the budget, so
	// that a stalled disk does not count as much as many slow submissions.
	feedbackExcessMax = 3
	// A sample stands for the time since the previous one, so that frequent submissions do not
	// speed up the response. It stands for at most feedbackWeightMax.
	feedbackWeightMax = 40 * time.Millisecond
	// feedbackDecay is how fast the pause factor falls, per second, during the rest of that time.
	// It outweighs one slow submission a second, which is not worth most of a tenant's throughput.
	feedbackDecay = 0.6
	// feedbackCredit must be used up before pauses begin. One slow submission cannot do that.
	feedbackCredit = 0.5
	// feedbackExpiry ends the pauses when no light tenant has submitted for this long.
	feedbackExpiry = 2 * time.Second
	// feedbackLateWindow is how long one late submission counts, and also the longest gap before
	// it. Rare submissions are not worth a third of a tenant's throughput.
	feedbackLateWindow = 200 * time.Millisecond
)

// latencyFeedback is an integral controller that finds the shortest pauses for heavy tenants at
// which light tenants' submissions meet a latency budget on average.
type latencyFeedback struct {
	budget time.Duration
	level  float64   // the pause factor plus feedbackCredit
	at     time.Time // of the latest sample
	lateAt time.Time // of the latest sample that exceeded the budget soon after another
}

// observe records how long a light tenant's submission took.
func (f *latencyFeedback) observe(now time.Time, took time.Duration) {
	gap := now.Sub(f.at)
	if took > f.budget && gap < feedbackLateWindow {
		f.lateAt = now
	}

	if gap > feedbackExpiry {
		f.level = 0
	}
	f.level = max(0, f.level-feedbackDecay*max(0, gap-feedbackWeightMax).Seconds())

	excess := min(float64(took-f.budget)/float64(f.budget), feedbackExcessMax)
	step := feedbackGain * excess * min(gap, feedbackWeightMax).Seconds()
	f.level, f.at = min(max(0, f.level+step), pacePause+feedbackCredit), now
}

// late reports whether light tenants submit frequently and one submission has just exceeded the
// budget.
func (f *latencyFeedback) late(now time.Time) bool {
	return now.Sub(f.lateAt) < feedbackLateWindow
}

// pause returns the pause factor, from 0 to pacePause.
func (f *latencyFeedback) pause(now time.Time) float64 {
	if now.Sub(f.at) > feedbackExpiry {
		return 0
	}
	return max(0, f.level-feedbackCredit)
}
