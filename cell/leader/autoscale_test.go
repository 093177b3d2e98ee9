package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// autoscaledCell has workers of one slot, whose number follows the wanted slots.
type autoscaledCell struct {
	*incident

	live   []*worker
	wanted []int // as scraped
	most   int
}

// newAutoscaledCell starts one large tenant and ten small ones. Their loads are in slots.
func newAutoscaledCell(t *testing.T, slots int, large, small float64) *autoscaledCell {
	t.Helper()
	w := newSimulation(t, DefaultConfig(), engine.DefaultLimits(), 1)
	w.unchecked = true
	c := &autoscaledCell{incident: &incident{usual: time.Second, manualMigration: &manualMigration{
		simulation: w, t: t, lane: cell.Lane{Class: cell.ClassInteractive},
	}}}
	c.scale(slots)

	for n := range 11 {
		s := &stream{slots: small / 10, policy: tenancy.TenantPolicy{
			Tenant: cell.TenantID(fmt.Sprint("t", n)), Weight: cell.WeightDefault,
		}}
		if n == 0 {
			s.slots = large
		}
		c.streams = append(c.streams, s)
		c.tenant(s.policy)
		c.arrive(s)
	}
	return c
}

func (c *autoscaledCell) scale(slots int) {
	for len(c.live) < slots {
		k := c.worker(fmt.Sprint("w", len(c.workers)), 1, 0)
		k.start()
		c.live = append(c.live, k)
	}
	for _, k := range c.live[slots:] {
		k.drain()
	}
	c.live = c.live[:slots]
	c.most = max(c.most, slots)
}

// follow scales to the highest value of two minutes, as the shipped examples do. A new worker takes
// one scrape interval to start.
func (c *autoscaledCell) follow(d time.Duration) {
	const interval, remembered, slotsMax = 15 * time.Second, 8, 100

	for range d / interval {
		c.pass(interval)
		slots := 0
		for _, wanted := range c.wanted[max(0, len(c.wanted)-remembered):] {
			slots = max(slots, wanted)
		}
		if slots > 0 {
			c.scale(min(slots, slotsMax))
		}

		classes := c.lead.Query().Measures(c.now).Summary().Classes
		c.wanted = append(c.wanted, int(classes[0].SlotsWanted+classes[1].SlotsWanted))
	}
}

func (c *autoscaledCell) checkSLOs(streams []*stream) {
	c.t.Helper()
	for _, s := range streams {
		lane := cell.Lane{Tenant: s.policy.Tenant, Class: c.lane.Class}
		if standing, _ := c.lead.Query().Measures(c.now).Standing(lane); standing.Now.Broken {
			c.t.Errorf("%s has %d late jobs and %d on time, with the wanted slots %v",
				lane.Tenant, standing.Now.Late, standing.Now.OnTime, c.wanted)
		}
	}
}

func TestAutoscalerServesSteadyTenants(t *testing.T) {
	testenv.NeedFull(t, "it plays six long scenes")
	for name, day := range map[string]struct {
		slots        int
		large, small float64
	}{
		"busy":         {8, 4.1, 2.7},
		"few slots":    {4, 3, 0.6},
		"short":        {8, 8, 3},
		"from one":     {1, 6, 2},
		"nearly alone": {4, 6, 0.01},
		"too many":     {40, 5, 3},
	} {
		t.Run(name, func(t *testing.T) {
			c := newAutoscaledCell(t, day.slots, day.large, day.small)
			c.follow(12 * time.Minute)
			c.checkSLOs(c.streams)

			load := day.large + day.small
			t.Logf("a load of %.1f ends on %d slots", load, len(c.live))
			if float64(len(c.live)) > 1.5*load+3 {
				t.Errorf("that is too many; the wanted slots were %v", c.wanted)
			}
		})
	}
}

func TestAutoscalerIgnoresFloods(t *testing.T) {
	testenv.NeedFull(t, "it simulates a long load")
	for name, flood := range map[string]func(*autoscaledCell, *stream){
		"at once":    func(c *autoscaledCell, s *stream) { c.sendJobs(s, 4000, c.usual) },
		"one by one": func(c *autoscaledCell, s *stream) { c.arrive(&stream{policy: s.policy, slots: 45}) },
		"refilled":   (*autoscaledCell).refill,
	} {
		t.Run(name, func(t *testing.T) {
			c := newAutoscaledCell(t, 8, 3, 3)
			c.follow(2 * time.Minute)
			before := c.most

			flood(c, c.streams[1])
			c.follow(6 * time.Minute)
			c.checkSLOs(c.streams[2:])

			t.Logf("the flood took the fleet from %d to %d slots", before, c.most)
			if c.most > 2*before {
				t.Errorf("that is too many; the wanted slots were %v", c.wanted)
			}
		})
	}
}

// refill keeps a backlog at a fixed size, so that jobs arrive as fast as any fleet runs them.
func (c *autoscaledCell) refill(s *stream) {
	ready := c.state.Lane(cell.Lane{Tenant: s.policy.Tenant, Class: c.lane.Class}).Count(engine.Ready)
	c.sendJobs(s, float64(300-ready), c.usual)
	c.after(time.Second, rankArrive, func() { c.refill(s) })
}

// A customer may be alone in its cell, where no other tenant shows what is ordinary.
func TestAutoscalerServesALoneCustomersBurst(t *testing.T) {
	for jobs, want := range map[int]struct{ least, most int64 }{20: {20, 25}, 1000: {4, 4}} {
		w := newSimulation(t, DefaultConfig(), engine.DefaultLimits(), 1)
		w.unchecked = true
		k := w.worker("w", 4, 0)
		k.every = 3 * time.Second
		k.start()
		w.tenant(tenancy.TenantPolicy{Tenant: "acme", Weight: cell.WeightDefault})
		w.backlog(jobs+4, "acme", time.Minute)

		x := &incident{manualMigration: &manualMigration{simulation: w, t: t}}
		x.pass(70 * time.Second)

		classes := w.lead.Query().Measures(w.now).Summary().Classes
		if got := classes[0].SlotsWanted + classes[1].SlotsWanted; got < want.least || got > want.most {
			t.Errorf("%d jobs want %d slots, want %+v", jobs, got, want)
		}
	}
}
