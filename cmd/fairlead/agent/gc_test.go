package agent

import (
	"runtime"
	"testing"
)

func TestGCPercent(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		what                          string
		live, scanned, made, expected uint64 // the last is garbage
	}{
		{"a cell that has just started", mib, mib, mib, 4 * mib},
		{"a small cell", 12 * mib, 4 * mib, 300 * mib, 24 * mib},
		{"a backlog in slabs", 400 * mib, 5 * mib, 300 * mib, 24 * mib},
		{"a very large one", 4000 * mib, 20 * mib, 300 * mib, 200 * mib},
		{"many idle tenants", 200 * mib, 150 * mib, 10 * mib, 50 * mib},
		{"the same under some load", 200 * mib, 150 * mib, 100 * mib, 100 * mib},
		{"and under a flood", 200 * mib, 150 * mib, 300 * mib, 192 * mib},
		{"millions of delayed jobs", 2000 * mib, 1500 * mib, 300 * mib, 500 * mib},
	} {
		if got := c.live * uint64(gcPercent(c.live, c.scanned, c.made)) / 100; got != c.expected {
			t.Errorf("%s may make %d MiB of garbage, not %d", c.what, got/mib, c.expected/mib)
		}
	}
}

func TestNextCollection(t *testing.T) {
	for range 3 {
		done := nextCollection()
		runtime.GC()
		<-done
	}
}
