package budget

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	begin cell.Instant = 1000e9
	step               = 5 * time.Millisecond
)

// simCell is a cell whose jobs all take the same units, and wait in one line.
type simCell struct {
	meter   Meter
	version int
	units   int64
	waiting int64
	weight  cell.Weight
	ends    []cell.Instant // of the jobs that hold units
	started int64
	cutOff  bool
	empty   bool
}

// cluster simulates the control plane, its log and some cells on a virtual clock. Each step checks
// the limit.
type cluster struct {
	t       *testing.T
	limit   cell.BudgetLimit
	now     cell.Instant
	sites   []*simCell
	divider Divider
	parts   []Part
	version int
	starts  []Start  // per cell
	late    []func() // in-flight messages

	beforeStep func() // optional
}

func newCluster(t *testing.T, limit string, cells int) *cluster {
	l, err := cell.ParseBudgetLimit("limit", limit)
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t, limit: l, now: begin, version: 1}
	for i := range cells {
		c.sites = append(c.sites, &simCell{units: 1, weight: cell.WeightDefault})
		c.parts = append(c.parts, Part{Cell: cell.ID(fmt.Sprint(i))})
	}
	return c
}

// sendShares sends the committed shares. Those for a cell that is cut off may arrive at any later
// time.
func (c *cluster) sendShares() map[cell.ID]Use {
	uses := map[cell.ID]Use{}
	for i, s := range c.sites {
		version, share := c.version, c.parts[i].Share
		deliver := func() {
			if version > s.version {
				s.version = version
				s.meter.Set(c.limit, share)
			}
		}
		if s.cutOff {
			c.late = append(c.late, deliver)
			continue
		}
		deliver()
		use := Use{Used: s.meter.Used(), Empty: s.empty}
		if s.waiting > 0 {
			use.Jobs, use.Tenants, use.NextUnits, use.Weight = s.waiting, 1, s.units, s.weight
		}
		uses[c.parts[i].Cell] = use
	}
	return uses
}

// divideOne divides a single budget, an Interval after the last division.
func (d *Divider) divideOne(limit int64, parts []Part, uses map[cell.ID]Use) []Part {
	divided, _ := d.Divide(Interval, []Division{{Limit: limit, Parts: parts, Uses: uses}})
	return divided[0]
}

func (c *cluster) seconds(n int) {
	for range n {
		parts := c.divider.divideOne(c.limit.Units, c.parts, c.sendShares())
		if !slices.Equal(parts, c.parts) {
			c.parts = parts
			c.version++
			c.sendShares()
		}
		for range time.Second / step {
			c.now = c.now.Add(step)
			if c.beforeStep != nil {
				c.beforeStep()
			}
			for _, s := range c.sites {
				c.serve(s)
			}
			c.check()
		}
	}
}

func (c *cluster) serve(s *simCell) {
	s.meter.Advance(c.now)
	for ; len(s.ends) > 0 && s.ends[0] <= c.now; s.ends = s.ends[1:] {
		s.meter.Hold(-s.units)
	}
	for ; s.waiting > 0 && max(s.meter.Room(s.units), s.meter.Due()) <= c.now; s.waiting-- {
		s.meter.Start(s.units)
		s.started += s.units
		if c.limit.Per == 0 {
			s.ends = append(s.ends, c.now.Add(1500*time.Millisecond))
		} else {
			c.starts = append(c.starts, Start{c.now, s.units})
		}
	}
}

func (c *cluster) check() {
	for len(c.starts) > 0 && c.starts[0].At.Add(c.limit.Per) <= c.now {
		c.starts = c.starts[1:]
	}
	used := int64(0)
	for _, s := range c.starts {
		used += s.Units
	}
	for _, s := range c.sites {
		used += int64(len(s.ends)) * s.units
	}
	_, limitsAverage := c.limit.Resource()
	if used > c.limit.Units && !limitsAverage {
		c.t.Fatalf("%d of %v are used, with the shares %v", used, c.limit, c.parts)
	}
}

func (c *cluster) expect(seconds int, want ...int64) {
	c.t.Helper()
	for _, s := range c.sites {
		s.started = 0
	}
	c.seconds(seconds)
	for i, n := range want {
		if got := c.sites[i].started; got < n*9/10 || got > n*11/10 {
			c.t.Errorf("cell %d has started %d units, want about %d; the parts are %v",
				i, got, n, c.parts)
		}
	}
}

// All cells together stay within the limit, despite lost or late messages and lost state.
func TestNeverAboveTheLimit(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 1))
		c := newCluster(t, []string{"100/s", "100", "7/3s", "3"}[seed%4], 2+r.IntN(4))
		for _, s := range c.sites {
			s.units = 1 + r.Int64N(c.limit.Units)*r.Int64N(2)
		}
		for range 40 {
			switch s := c.sites[r.IntN(len(c.sites))]; r.IntN(7) {
			case 0:
				s.cutOff = !s.cutOff
			case 1: // the control plane's leader changed
				c.divider = Divider{}
			case 2: // the cell has
				old := s.meter
				s.meter = Meter{}
				s.meter.Set(c.limit, old.share)
				s.meter.Restore(old.window.Starts(), 0)
				s.meter.Hold(old.held)
			case 3:
				r.Shuffle(len(c.late), func(a, b int) {
					c.late[a], c.late[b] = c.late[b], c.late[a]
				})
				for _, deliver := range c.late {
					deliver()
				}
				c.late = nil
			default:
				s.waiting = r.Int64N(2) * r.Int64N(1000)
				s.empty = s.waiting == 0 && seed%8 >= 4
			}
			c.seconds(1)
		}
		for _, s := range c.sites {
			s.cutOff, s.empty, s.waiting = false, false, 2
		}
		c.seconds(120)
		if slices.ContainsFunc(c.sites, func(s *simCell) bool { return s.waiting > 0 }) {
			t.Errorf("seed %d: jobs are stuck with the parts %v", seed, c.parts)
		}
	}
}

func TestSharesFollowDemand(t *testing.T) {
	c := newCluster(t, "100/s", 2)
	a, b := c.sites[0], c.sites[1]
	a.waiting = 1e6
	c.seconds(3)
	c.expect(10, 950, 0) // the quiet cell keeps its floor
	b.waiting, b.weight = 1e6, 3*cell.WeightDefault
	c.seconds(3)
	c.expect(10, 250, 750)
	version := c.version
	c.seconds(10)
	if c.version != version {
		t.Errorf("steady demand was redivided %d times", c.version-version)
	}
	b.cutOff = true
	c.expect(10, 250, 750)
}

func TestCellsAlternateOnAnIndivisibleBudget(t *testing.T) {
	c := newCluster(t, "10/s", 3)
	for _, s := range c.sites {
		s.waiting, s.units = 1e6, 8
	}
	c.seconds(300)
	for i, s := range c.sites {
		if s.started < 300 {
			t.Errorf("cell %d has started %d units in 300 s", i, s.started)
		}
	}
}

func TestWindowStaysSmall(t *testing.T) {
	var w Window
	for i := range cell.Instant(100_000) {
		w.Add(begin+i*30_000, time.Second, 1)
	}
	if n := len(w.Starts()); n > windowSteps+2 || w.units < 33_333 || w.units > 33_400 {
		t.Errorf("%d units in %d records", w.units, n)
	}
}

func TestNeeds(t *testing.T) {
	table := NewTable([]Share{
		{ID: "db", Operations: "op=3"}, {ID: "sms"},
	})
	for named, want := range map[cell.Units][]Need{
		"":                {{0, 3, 3, 0, ""}},
		"db=1":            {{0, 3, 3, 1, ""}},
		"db=5\nsms=2":     {{0, 5, 3, 5, ""}, {1, 2, 0, 2, ""}},
		"gone=1\nsms/k=2": {{0, 3, 3, 0, ""}, {1, 2, 0, 2, "k"}},
	} {
		if got := table.Needs(new([NeedsMax]Need), "op", named); !slices.Equal(got, want) {
			t.Errorf("%v: %v, want %v", named, got, want)
		}
	}
}
