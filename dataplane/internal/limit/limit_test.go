package limit

import (
	"testing"
	"time"
)

func TestCountsDropIdleKeys(t *testing.T) {
	var c Counts[string]
	first, second := c.TryAdd("a", 2), c.TryAdd("a", 2)
	if !first || !second || c.TryAdd("a", 2) || !c.TryAdd("b", 2) {
		t.Errorf("the bound does not apply to each key: %+v", c)
	}
	c.Add("a", -2)
	if c.Of("a") != 0 || c.Of("b") != 1 || c.Total() != 1 || c.Len() != 1 {
		t.Errorf("after the release: %+v", c)
	}
}

func TestBucketsDelayAfterAnOvershoot(t *testing.T) {
	var b Buckets[string]
	now := time.Unix(1000, 0)
	if wait := b.Take(now, "a", 29, 10, 20); wait != 0 {
		t.Fatalf("the first charge waits %v", wait)
	}
	if wait := b.Take(now, "a", 1, 10, 20); wait != time.Second || b.Level(now, "a", 10) != 29 {
		t.Errorf("the second charge waits %v at level %v", wait, b.Level(now, "a", 10))
	}
	if b.Take(now, "b", 1, 10, 20) != 0 || b.Take(now.Add(time.Second), "a", 1, 10, 20) != 0 {
		t.Error("another key, or the same key after its wait, was delayed")
	}
}

func TestSweepDrainsEachBucketAtItsOwnRate(t *testing.T) {
	var b Buckets[string]
	now := time.Unix(1000, 0)
	b.Take(now, "slow", 1000, 1, 1000)
	b.Take(now, "fast", 1000, 1000, 1000)
	b.Take(now.Add(2*sweepEvery), "other", 1, 1000, 1000)
	if !b.Has("slow") || b.Has("fast") || b.Len() != 2 {
		t.Errorf("after the sweep: %+v", b)
	}
}
