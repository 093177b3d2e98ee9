package replica

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// The ring's result equals that of sorting all current samples.
func TestLatencies(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var c latencies
		if p50, p99 := c.quantiles(time.Unix(0, 0)); p50 != 0 || p99 != 0 {
			t.Fatalf("quantiles without samples = %v, %v, want 0, 0", p50, p99)
		}
		now := time.Unix(1000, 0)
		var all []latency
		for range rapid.IntRange(1, 3*latencySamples).Draw(t, "calls") {
			now = now.Add(time.Duration(rapid.IntRange(0, 50).Draw(t, "pause")) * time.Millisecond)
			all = append(all, latency{
				at: now, took: time.Duration(rapid.IntRange(1, 1000).Draw(t, "took")),
			})
			c.add(now, all[len(all)-1].took)
		}
		var want []time.Duration
		for i, e := range slices.Backward(all) {
			young, ring := now.Sub(e.at) <= latencyAgeMax, len(all)-i <= latencySamples
			if ring && (young || len(all)-i <= latencySamplesMin) {
				want = append(want, e.took)
			}
		}
		p50, p99 := c.quantiles(now)
		below := func(d time.Duration) (atMost, less int) {
			for _, x := range want {
				if x <= d {
					atMost++
				}
				if x < d {
					less++
				}
			}
			return atMost, less
		}
		for _, q := range []struct {
			of      time.Duration
			percent int
		}{{p50, 50}, {p99, 99}} {
			atMost, less := below(q.of)
			if 100*atMost < q.percent*len(want) || 100*less >= q.percent*len(want) {
				t.Fatalf("%v is not the p%d: %d of %d are at most that, %d less",
					q.of, q.percent, atMost, len(want), less)
			}
		}
		seen := rapid.IntRange(0, len(all)+5).Draw(t, "seen")
		after := time.Duration(rapid.IntRange(0, 1000).Draw(t, "slow after"))
		slow := int64(0)
		for i, e := range all {
			if (i >= seen || seen > len(all)) && len(all)-i <= latencySamples && e.took > after {
				slow++
			}
		}
		total, got := c.slow(uint64(seen), after) //nolint:gosec // small
		if total != uint64(len(all)) || got != slow {
			t.Fatalf("%d of %d slower than %v after %d, want %d of %d",
				got, total, after, seen, slow, len(all))
		}
	})
}

func TestSlowCommitOfAQuietCellExpires(t *testing.T) {
	var c latencies
	began := time.Unix(1000, 0)
	now := began.Add(2 * commitAgeMax)
	c.add(began, 3*time.Second)
	c.add(now, time.Millisecond)
	if _, p99 := c.quantilesSince(now, now.Add(-commitAgeMax)); p99 != time.Millisecond {
		t.Errorf("the p99 is %v", p99)
	}
}

func TestFastestCommit(t *testing.T) {
	var r Replica
	want := func(when string, want time.Duration) {
		t.Helper()
		if got := r.FastestCommit(); got != want {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	now := time.Unix(1000, 0)
	want("before the first commit", 0)

	r.commits.add(now, 9*time.Millisecond)
	r.commits.add(now, 5*time.Millisecond)
	for range 2 * latencySamples {
		now = now.Add(time.Second)
		r.commits.add(now, 40*time.Millisecond)
	}
	want("after a long load", 5*time.Millisecond)

	r.commits.reset()
	want("after an election", 0)
	r.commits.add(now, 15*time.Millisecond)
	want("in the next leadership", 15*time.Millisecond)
}
