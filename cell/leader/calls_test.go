package leader

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// TestSmallCallOvertakesFloods queues many large calls, and then a small call of another tenant.
// The small call must be in the next entry, or in one of the next few if very many tenants flood.
func TestSmallCallOvertakesFloods(t *testing.T) {
	for _, flood := range []struct{ tenants, calls, entries int }{
		{1, 200, 1}, {24, 20, 1}, {200, 5, 10},
	} {
		t.Run(fmt.Sprintf("tenants=%d", flood.tenants), func(t *testing.T) {
			c := newRoomCell(t, engine.DefaultLimits())
			lane := func(tenant string) cell.Lane {
				return cell.Lane{Tenant: cell.TenantID(tenant), Class: cell.ClassBatch}
			}
			submit := func(tenant string, jobs int) *Call {
				call := &Call{Submit: c.submission(lane(tenant), jobs, make([]byte, 1000), false)}
				c.lead.Enqueue(call)
				return call
			}
			names := make([]string, flood.tenants)
			for i := range names {
				names[i] = fmt.Sprintf("noisy-%d", i)
				c.tenant(lane(names[i]).Tenant, "", cell.WeightDefault)
			}
			c.tenant("quiet", "", cell.WeightDefault)
			for range flood.calls {
				for _, name := range names {
					submit(name, 100)
				}
			}
			c.entry()
			one := submit("quiet", 1)
			for n := 1; ; n++ {
				if slices.Contains(c.entry(), one) {
					t.Logf("taken with entry %d", n)
					break
				}
				if n == flood.entries {
					t.Fatalf("the small call was not accepted within %d entries", n)
				}
			}
		})
	}
}

// TestEntriesShrinkUnderContention submits a large batch. It fills whole entries while its tenant
// is alone, and only part of each until other tenants have been idle for a while.
func TestEntriesShrinkUnderContention(t *testing.T) {
	c := newRoomCell(t, engine.DefaultLimits())
	for _, id := range []cell.TenantID{"noisy", "quiet"} {
		c.tenant(id, "", cell.WeightDefault)
	}
	noisy := cell.Lane{Tenant: "noisy", Class: cell.ClassBatch}
	quiet := cell.Lane{Tenant: "quiet", Class: cell.ClassBatch}
	// full returns the number of jobs in a batch's first entry.
	full := func() int64 {
		before, _ := c.state.Live()
		batch := &Call{Submit: c.submission(noisy, 1000, nil, false)}
		c.lead.Enqueue(batch)
		done := slices.Contains(c.entry(), batch)
		after, _ := c.state.Live()
		for !done {
			done = slices.Contains(c.entry(), batch)
		}
		return after - before
	}
	alone := full()
	c.do(&Call{Submit: c.submission(quiet, 1, nil, false)})
	beside := full()
	c.now = c.now.Add(contentionWindow)
	again := full()
	whole := int64(2 * c.lead.core.cfg.EntryBytesMax / factBytes)
	part := int64(tenantSharesMax * c.lead.core.cfg.CallBytesPerEntry / factBytes)
	if alone < whole || again < whole || beside < part*9/10 || beside > part+1 {
		t.Errorf("jobs per entry: %d alone, %d with another tenant, %d later; want %d, %d, %d",
			alone, beside, again, whole, part, whole)
	}
}

// TestLargeJobsYieldToSmallOnes submits large jobs while another tenant submits one small job per
// entry. Only every second entry has a large job, and every entry has a small one.
func TestLargeJobsYieldToSmallOnes(t *testing.T) {
	c := newRoomCell(t, engine.DefaultLimits())
	for _, id := range []cell.TenantID{"noisy", "quiet"} {
		c.tenant(id, "", cell.WeightDefault)
	}
	noisy := cell.Lane{Tenant: "noisy", Class: cell.ClassBatch}
	quiet := cell.Lane{Tenant: "quiet", Class: cell.ClassBatch}
	c.do(&Call{Submit: c.submission(quiet, 1, nil, false)})
	const large = 20
	batch := &Call{Submit: c.submission(noisy, large, make([]byte, 512<<10), false)}
	c.lead.Enqueue(batch)
	entries := 0
	for done := false; !done; entries++ {
		one := &Call{Submit: c.submission(quiet, 1, nil, false)}
		c.lead.Enqueue(one)
		ended := c.entry()
		done = slices.Contains(ended, batch)
		if !slices.Contains(ended, one) {
			t.Fatalf("entry %d omits the small job", entries)
		}
	}
	if want := 2*large - 1; entries != want {
		t.Errorf("%d large jobs took %d entries, want %d", large, entries, want)
	}
}

// Beside a neighbor, a tenant's jobs per entry grow with the round trip. The neighbor's call is in
// the next entry at any distance, and keeps every second entry small.
func TestEntriesGrowWithTheRoundTrip(t *testing.T) {
	noisy := cell.Lane{Tenant: "noisy", Class: cell.ClassBatch}
	quiet := cell.Lane{Tenant: "quiet", Class: cell.ClassBatch}

	for roundTrip, scale := range map[time.Duration]int{
		0: 1, 300 * time.Microsecond: 1, time.Millisecond: 3, 2 * time.Millisecond: 5, time.Second: 6,
	} {
		c := newRoomCell(t, engine.DefaultLimits())
		c.tenant(noisy.Tenant, "", cell.WeightDefault)
		c.tenant(quiet.Tenant, "", cell.WeightDefault)
		c.lead.SetRoundTrip(roundTrip)
		for range 3 {
			c.lead.Enqueue(&Call{Submit: c.submission(noisy, 1000, nil, false)})
		}

		for i, factor := range []int{1, scale, 1, scale} {
			one := &Call{Submit: c.submission(quiet, 1, nil, false)}
			c.lead.Enqueue(one)
			before, _ := c.state.Live()
			if !slices.Contains(c.entry(), one) {
				t.Errorf("at %v, entry %d omits the neighbor's job", roundTrip, i)
			}

			after, _ := c.state.Live()
			want := int64(factor * tenantSharesMax * c.lead.core.cfg.CallBytesPerEntry / factBytes)
			if got := after - before - 1; got < want*9/10 || got > want*11/10 {
				t.Errorf("at %v, entry %d has %d large calls' jobs, want %d", roundTrip, i, got, want)
			}
		}
	}
}
