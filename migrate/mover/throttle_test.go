package mover

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/migrate"
)

// Whatever the source reports, the rate stays between its floor and its limit.
func TestThrottleStaysWithinItsLimit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now := time.Unix(1000, 0)
		limit := rapid.Int64Range(migrate.BytesPerSecondMin, 64<<20).Draw(t, "limit")
		th := newThrottle(limit, 10*time.Millisecond, now)
		mayPause := rapid.Bool().Draw(t, "may pause")
		th.update(limit, mayPause, 20*time.Millisecond)
		began, taken, answers := now, 0.0, uint64(0)
		for range rapid.IntRange(1, 200).Draw(t, "chunks") {
			if rapid.IntRange(0, 20).Draw(t, "new leader") == 0 {
				answers = 0
			}
			answers += rapid.Uint64Range(0, 300).Draw(t, "answers")
			th.observe(answers, rapid.Int64Range(0, 5).Draw(t, "slow"), now)
			if th.rate < th.floor() || th.rate > float64(limit) ||
				!mayPause && th.paused.After(now) {
				t.Fatalf("the rate is %v of %d, paused until %v", th.rate, limit, th.paused)
			}
			n := rapid.IntRange(1, chunkBytes).Draw(t, "bytes")
			wait := th.took(n, now)
			if wait < 0 || wait != th.owes(now) {
				t.Fatal(wait)
			}
			taken += float64(n)
			now = now.Add(wait +
				time.Duration(rapid.IntRange(0, 300).Draw(t, "idle"))*time.Millisecond)
			allowed := float64(limit) * (now.Sub(began) + burstMax).Seconds()
			if taken > allowed+chunkBytes {
				t.Fatalf("%v bytes in %v, want at most %v", taken, now.Sub(began), allowed)
			}
		}
	})
}

const modelLimit, modelP99 = 16 << 20, 4 * time.Millisecond

// copyFromModel copies for ten minutes from a source that answers 200 times a second. latency gets
// a response's usual latency, the time since the start and the copy's current rate. The results are
// the copy's average rate and the source's p99.
func copyFromModel(
	latency func(usual, since time.Duration, rate float64) time.Duration,
) (rate float64, p99 time.Duration) {
	const length, every = 10 * time.Minute, 5 * time.Millisecond
	began, random := time.Unix(1000, 0), rand.New(rand.NewPCG(1, 2))
	th := newThrottle(modelLimit, modelP99, began)
	var took []time.Duration
	copied := 0.0
	for since := time.Duration(0); since < length; since += every {
		now := began.Add(since)
		if since%time.Second == 0 {
			th.update(modelLimit, true, p99Of(took[max(0, len(took)-1000):]))
		}
		for th.owes(now) == 0 {
			seen, slowAfter := th.ask()
			fast := func(d time.Duration) bool { return d <= slowAfter }
			slow := slices.DeleteFunc(slices.Clone(took[seen:]), fast)
			th.observe(uint64(len(took)), int64(len(slow)), now)
			th.took(pieceBytes, now)
			copied += pieceBytes
		}
		rate := th.rate
		if now.Before(th.paused) {
			rate = 0
		}
		usual := time.Duration(random.ExpFloat64() / 4.6 * float64(modelP99)) // e^-4.6 is 1%
		took = append(took, latency(usual, since, rate))
	}
	return copied / length.Seconds(), p99Of(took)
}

func p99Of(took []time.Duration) time.Duration {
	if len(took) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(took))[len(took)*99/100]
}

func TestThrottleIgnoresSlownessThatTheCopyDidNotCause(t *testing.T) {
	t.Parallel()
	for name, latency := range map[string]func(usual, since time.Duration) time.Duration{
		"none":    func(usual, _ time.Duration) time.Duration { return usual },
		"lasting": func(usual, _ time.Duration) time.Duration { return 5 * usual },
		"growing": func(usual, since time.Duration) time.Duration {
			return time.Duration(float64(usual) * (1 + since.Minutes()))
		},
		"stalls": func(usual, since time.Duration) time.Duration {
			return usual + max(0, 80*time.Millisecond-since%(7*time.Second))
		},
	} {
		rate, _ := copyFromModel(func(usual, since time.Duration, _ float64) time.Duration {
			return latency(usual, since)
		})
		if rate < 0.7*modelLimit {
			t.Errorf("%s: the copy ran at %.0f%% of its limit", name, 100*rate/modelLimit)
		}
	}
}

func TestThrottleProtectsTheSource(t *testing.T) {
	for _, harmless := range []float64{2 << 20, 4 << 20, 8 << 20} {
		rate, p99 := copyFromModel(func(usual, _ time.Duration, rate float64) time.Duration {
			return time.Duration(float64(usual) * max(1, 3*rate/harmless-2))
		})
		if rate < harmless*0.6 || p99 > modelP99*3/2 {
			t.Errorf("with %.0f harmless bytes a second: copied %.0f, p99 %v", harmless, rate, p99)
		}
	}
}
