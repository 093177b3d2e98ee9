package agent

import (
	"runtime"
	"testing"
)

func TestGCPercent(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		name                         string
		live, scanned, rate, garbage uint64 // in MiB, and MiB per second
	}{
		{"a cell that has just started", 1, 1, 1, 4},
		{"a small cell", 12, 4, 750, 24},
		{"a backlog in slabs", 400, 5, 750, 24},
		{"a very large backlog in slabs", 4000, 20, 750, 200},
		{"many idle tenants", 200, 150, 5, 50},
		{"many tenants under light load", 200, 150, 20, 90},
		{"many tenants under a flood", 200, 150, 750, 192},
		{"a plan's schedule fires for 50,000 tenants", 400, 300, 60, 300},
		{"millions of delayed jobs under light load", 2000, 1500, 5, 500},
		{"millions of delayed jobs under a flood", 2000, 1500, 750, 1500},
	} {
		percent := gcPercent(c.live*mib, c.scanned*mib, float64(c.rate*mib))
		if got := c.live * uint64(percent) / 100; got != c.garbage {
			t.Errorf("%s: %d MiB of garbage is allowed, want %d", c.name, got, c.garbage)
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
