package console

import (
	"math"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The fills of figures, which are classes of the style sheet. fillOver and fillCause never share a
// figure, since some people cannot tell them apart.
const (
	fillCause = "cause" // a tenant that takes more than its share
	fillOwn   = "own"   // the page's tenant, or affected tenants
	fillRest  = "rest"
	fillOver  = "over" // beyond an SLO target, or failed
	fillBand  = "band"
	fillGap   = "track" // no data, or no progress
	fillHeld  = "held"  // free slots that backlogs may not use
	fillIdle  = "idle"
)

// A box is a rectangle in per cent of its figure. The content security policy forbids styles in
// the page, so figures are SVG with attributes.
type box struct {
	Fill                string
	X, Y, Width, Height float64
}

// scaled returns part in per cent of whole, from 0 to 100 whatever is given.
func scaled(part, whole float64) float64 {
	if x := part / whole; x > 0 && whole > 0 {
		return math.Round(1e4*min(1, x)) / 100
	}
	return 0
}

// A bar is hidden from screen readers: the text beside it has to say everything.
type bar struct {
	Boxes []box
	Tick  float64 // the vertical line; 0 for none
	whole float64
}

func (b bar) fill(fill string, from, to float64) bar {
	if width := scaled(min(to, b.whole)-max(0, from), b.whole); width > 0 {
		b.Boxes = append(b.Boxes, box{Fill: fill, X: scaled(from, b.whole), Width: width})
	}
	return b
}

func useBar(used, all int64) bar {
	return bar{whole: float64(all)}.fill(fillRest, 0, float64(used))
}

func loadBar(c *pb.Cell) bar { return bar{whole: 1}.fill(fillOwn, 0, c.GetUsed()) }

func shareBar(fill string, held, share, slots float64) bar {
	return bar{whole: slots, Tick: scaled(share, slots)}.fill(fillBand, 0, share).fill(fill, 0, held)
}

// A chart is a chart over time, with a table of the same data.
type chart struct {
	Label         string
	Boxes         []box
	Areas, Curves []shape
	Tags          []label // name areas at the right edge
	Levels        []label // of the y-axis
	Times         []label
	Targets       []label // horizontal lines
	Moment        *label  // a vertical line
	Changes       []label // dashed vertical lines
	Key           []part
	Note          string
	Head          []string
	Rows          [][]string

	from, to time.Time
	top      float64
}

type label struct {
	At   float64
	Text string
}

// A shape is an SVG path in per cent of its chart.
type shape struct{ Fill, Name, Path string }

func newChart(from, to time.Time, layout string, top float64, format func(float64) string) *chart {
	c := &chart{from: from, to: to, top: top}
	for _, level := range []float64{0, top / 2, top} {
		c.Levels = append(c.Levels, label{c.y(level), format(level)})
	}

	for i := range 3 {
		t := from.Add(to.Sub(from) / 3 * time.Duration(i))
		if layout == "15:04" && i > 0 { // a label marks the start of its minute
			t = t.Truncate(time.Minute)
		}
		if text := t.Format(layout); i == 0 || text != c.Times[len(c.Times)-1].Text {
			c.Times = append(c.Times, label{c.x(t), text})
		}
	}
	return c
}

func (c *chart) x(t time.Time) float64 {
	return scaled(t.Sub(c.from).Seconds(), c.to.Sub(c.from).Seconds())
}

func (c *chart) y(value float64) float64 { return scaled(c.top-value, c.top) }

// addTarget draws an SLO target. Targets that nearly coincide share a line and a label.
func (c *chart) addTarget(value float64, text string) {
	const labelHeight = 8
	for i, other := range c.Targets {
		if math.Abs(other.At-c.y(value)) < labelHeight {
			c.Targets[i].Text += ", " + text
			return
		}
	}
	c.Targets = append(c.Targets, label{c.y(value), text})
}

// markChanges draws the changes that fall into the chart's period. c may be nil.
func (c *chart) markChanges(changes []*pb.RecentChange) {
	if c == nil {
		return
	}

	// The last step may end before the latest change, which then stands at the right edge.
	for _, change := range changes {
		if t := change.GetTime().AsTime(); !t.Before(c.from) {
			text := "At " + t.Format(time.TimeOnly) + ", " + change.GetText() + "."
			c.Changes = append(c.Changes, label{c.x(t), text})
		}
	}
}

// column fills the values from low to high between two times, and leaves a gap to the next.
func (c *chart) column(fill string, from, to time.Time, low, high float64) {
	if high > low {
		width := c.x(to) - c.x(from)
		width = scaled(width-min(0.6, width/5), 100)
		c.Boxes = append(c.Boxes, box{fill, c.x(from), c.y(high), width, scaled(high-low, c.top)})
	}
}

// roundUp rounds x up to a round number whose half is also round.
func roundUp(x float64) float64 {
	step := 2 * math.Pow(10, math.Floor(math.Log10(max(2, x)/2)))
	return math.Ceil(max(2, x)/step) * step
}

// timeLayout shows seconds where minutes would not tell a chart's labels apart.
func timeLayout(from, to time.Time) string {
	if to.Sub(from) < 10*time.Minute {
		return time.TimeOnly
	}
	return "15:04"
}
