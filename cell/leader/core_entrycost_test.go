package leader

import (
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// Large payloads share a commit, within a limit, and a light tenant's job still joins each entry.
func TestLargePayloadsShareAnEntry(t *testing.T) {
	busy := cell.Lane{Tenant: "busy", Class: cell.ClassBatch}
	light := cell.Lane{Tenant: "light", Class: cell.ClassBatch}
	for _, size := range []int64{4 << 10, 16 << 10, 32 << 10} {
		c := newRoomCell(t, engine.DefaultLimits())
		c.tenant(busy.Tenant, "", cell.WeightDefault)
		c.tenant(light.Tenant, "", cell.WeightDefault)
		c.lead.Enqueue(&Call{Submit: c.submission(busy, 200, make([]byte, size), false)})
		for range 3 {
			before, _ := c.state.Live()
			one := &Call{Submit: c.submission(light, 1, nil, false)}
			c.lead.Enqueue(one)
			if !slices.Contains(c.entry(), one) {
				t.Fatalf("a light tenant missed an entry because of payloads of %d bytes", size)
			}
			after, _ := c.state.Live()
			if bytes := (after - before - 1) * size; bytes < 96<<10 || bytes > 256<<10 {
				t.Fatalf("an entry has %d bytes in payloads of %d, want 96 to 256 KiB", bytes, size)
			}
		}
	}
}
