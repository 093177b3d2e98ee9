package budget

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// steadyJobs submits jobs to a cluster's cells, and measures their waits.
type steadyJobs struct {
	c       *cluster
	shares  []float64 // each cell's load, as a fraction of the limit
	due     [2]float64
	waiting [2][]cell.Instant
	longest time.Duration
}

func (j *steadyJobs) step() {
	for i, share := range j.shares {
		site := j.c.sites[i]
		j.waiting[i] = j.waiting[i][len(j.waiting[i])-int(site.waiting):]
		if site.waiting > 0 {
			j.longest = max(j.longest, j.c.now.Sub(j.waiting[i][0]))
		}

		j.due[i] += share * float64(j.c.limit.Units) * step.Seconds() / j.c.limit.Per.Seconds()
		for ; j.due[i] >= 1; j.due[i]-- {
			j.waiting[i] = append(j.waiting[i], j.c.now)
			site.waiting++
		}
	}
}

// Tenants use 80 % of a rate, and move from the first cell to the second.
func TestRateFollowsMovedTenants(t *testing.T) {
	const load = 0.8

	for name, move := range map[string]struct {
		cells, seconds int
		before, after  float64 // the second cell's part of the load
	}{
		"at once":          {2, 1, 0, 1},
		"gradually":        {2, 20, 0, 1},
		"into a busy cell": {2, 1, 0.5, 1},
		"half of them":     {2, 1, 0, 0.5},
		"among many cells": {8, 1, 0, 1},
	} {
		for _, limit := range []string{"200/10s", "120/m", "600/m", "600 tokens/m", "900/5m"} {
			c := newCluster(t, limit, move.cells)
			jobs := &steadyJobs{c: c}
			c.beforeStep = jobs.step
			run := func(part float64, seconds int) {
				jobs.shares = []float64{load * (1 - part), load * part}
				c.sites[0].empty = part == 1
				c.seconds(seconds)
			}

			period := int(c.limit.Per.Seconds())
			run(move.before, 3*period)
			jobs.longest = 0
			for i := range move.seconds {
				run(move.before+(move.after-move.before)*float64(i+1)/float64(move.seconds), 1)
			}
			run(move.after, 2*period)

			// Units change cells in two divisions. A short period leaves too few to bridge them.
			waitMax := 1100 * time.Millisecond
			if c.limit.Per < time.Minute {
				waitMax = 2 * time.Second
			}
			if jobs.longest > waitMax {
				t.Errorf("%s, %s: a job waited for %v", name, limit, jobs.longest)
			}
		}
	}
}

func TestRaisedShareKeepsTheBurstAtATenth(t *testing.T) {
	c := newCluster(t, "600/m", 1)
	site := c.sites[0]
	site.meter.Advance(c.now)
	site.meter.Set(c.limit, 30)
	site.meter.Set(c.limit, 570)

	site.waiting = 1000
	c.serve(site)
	if site.started > 61 {
		t.Errorf("%d jobs started at once", site.started)
	}
}

// A flood raises its cell's share at once, with units that no cell has used.
func TestFloodStaysPacedWhileItsShareRises(t *testing.T) {
	c := newCluster(t, "600/m", 2)
	c.seconds(5)
	c.sites[0].waiting = 1e6
	c.seconds(5)

	if got := c.sites[0].started; got > 60+5*10 {
		t.Errorf("%d jobs started in 5 s, want a burst of 60 and then 10 a second", got)
	}
}

// Only the pace keeps large jobs of a settled budget within the limit, however the shares change.
func TestChangingSharesKeepASettledAverage(t *testing.T) {
	const periods = 100
	for _, units := range []int64{10, 130, 280, 450} {
		c := newCluster(t, "600 tokens/m", 1)
		site := c.sites[0]
		site.units, site.waiting = units, 1e6

		for second := range int64(60 * periods) {
			c.now = c.now.Add(time.Second)
			site.meter.Advance(c.now)
			site.meter.Set(c.limit, 300+300*(second%2))
			c.serve(site)
		}
		if site.started > 600*(periods+1) {
			t.Errorf("jobs of %d units took %d in each period", units, site.started/periods)
		}
	}
}

// Large jobs overshoot their shares of a settled budget, so units keep moving between busy cells.
func TestMovingSharesKeepASettledRate(t *testing.T) {
	const periods = 30
	for _, units := range []int64{60, 100, 150, 300} {
		c := newCluster(t, "1000 tokens/10s", 3)
		for _, s := range c.sites {
			s.units, s.waiting = units, 1000
		}
		c.seconds(10 * periods)

		started := int64(0)
		for _, s := range c.sites {
			started += s.started - units // the pace has yet to pay for its last job
		}
		if started > periods*c.limit.Units {
			t.Errorf("jobs of %d tokens use %d of %v", units, started/periods, c.limit)
		}
	}
}
