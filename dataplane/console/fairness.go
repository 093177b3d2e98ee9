package console

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// The style sheet has this many fills for flooding tenants and for other tenants.
	floodFills, tenantFills = 3, 4
	// Among many tenants, only those with namedShareMin of the used slots get their own layer.
	namedShareMin = 0.05
)

// A slotSeries is the data of the two charts that show fairness.
type slotSeries struct {
	points []*pb.SlotPoint
	step   time.Duration
	floods []string
}

// fairnessCharts returns the charts of slots by tenant and of waits, or nil without data.
func fairnessCharts(series *pb.SlotSeries, floods []string) (slots, waits *chart) {
	first := slices.IndexFunc(series.GetPoints(), func(p *pb.SlotPoint) bool {
		return p.GetSlots() > 0 || p.GetInteractive() != nil || p.GetBatch() != nil
	})
	if first < 0 {
		return nil, nil
	}
	s := slotSeries{series.GetPoints()[first:], series.GetStep().AsDuration(), floods}
	return s.slotChart(), s.waitChart()
}

// fitToFleet gives the overview's total of slots to the steps that had the present workers. The
// series only has the sum of each cell's estimate of its part.
func fitToFleet(series *pb.SlotSeries, o *pb.GetOverviewResponse) {
	var fleet, connected float64
	for _, c := range o.GetCells() {
		fleet += float64(c.GetSlots())
		connected += float64(c.GetSlotsConnected())
	}

	for _, p := range series.GetPoints() {
		if connected == 0 || math.Round(p.GetSlotsConnected()) != connected {
			continue
		}

		scale := fleet / max(fleet, p.GetUsed(), 1)
		for tenant := range p.GetTenants() {
			p.Tenants[tenant] *= scale
		}
		p.Slots = fleet
		p.Used = min(p.GetUsed(), fleet)
		p.Held = min(p.GetHeld(), fleet-p.GetUsed())
	}
}

func (s slotSeries) start(i int) time.Time { return s.points[i].GetStartTime().AsTime() }

// newChart returns an empty chart whose table has a row for each step.
func (s slotSeries) newChart(top float64) *chart {
	from, to := s.start(0), s.start(len(s.points)-1).Add(s.step)
	c := newChart(from, to, timeLayout(from, to), top, amount)
	c.Head = []string{"UTC"}
	for i, p := range s.points {
		c.Rows = append(c.Rows, []string{s.start(i).Format(time.TimeOnly)})
		if p.GetPartial() {
			c.Note = "Some cells have no data before " + s.start(i).Add(s.step).Format(time.TimeOnly) + "."
		}
	}
	return c
}

// A layer is one band of the stacked chart.
type layer struct {
	fill, name string
	flood      bool
	slots      func(*pb.SlotPoint) float64
}

// largestTenants returns the tenants that get their own layer although they are not flooding. They
// are sorted by name, so that they keep their colors from one update to the next.
func (s slotSeries) largestTenants() []string {
	totals, used := map[string]float64{}, 0.0
	for _, p := range s.points {
		used += p.GetUsed()
		for tenant, slots := range p.GetTenants() {
			if !slices.Contains(s.floods, tenant) {
				totals[tenant] += slots
			}
		}
	}

	names := slices.SortedFunc(maps.Keys(totals), func(a, b string) int {
		return cmp.Or(cmp.Compare(totals[b], totals[a]), cmp.Compare(a, b))
	})
	if len(names) > tenantFills {
		names = slices.DeleteFunc(names[:tenantFills],
			func(name string) bool { return totals[name] < namedShareMin*used })
	}

	slices.Sort(names)
	return names
}

// layers returns the bands from the bottom up. Floods lie on top of the other tenants, whose use
// can then be read against a flat baseline.
func (s slotSeries) layers() []layer {
	var named []layer
	add := func(fill, tenant string, flood bool) {
		slots := func(p *pb.SlotPoint) float64 { return p.GetTenants()[tenant] }
		named = append(named, layer{fill, display.Cut(tenant, nameWidth), flood, slots})
	}
	for i, tenant := range s.largestTenants() {
		add(fmt.Sprint("tenant", i), tenant, false)
	}

	for i, tenant := range slices.Sorted(slices.Values(s.floods[:min(len(s.floods), floodFills)])) {
		add(fmt.Sprint("flood", i), tenant, true)
	}

	rest := layer{fill: fillOwn, name: "other tenants", slots: func(p *pb.SlotPoint) float64 {
		slots := p.GetUsed()
		for _, l := range named {
			slots -= l.slots(p)
		}
		return max(0, slots)
	}}
	if len(named) == 0 {
		rest.name = "all tenants"
	}

	var all []layer
	const roundingMax = 1e-6
	hasRest := func(p *pb.SlotPoint) bool { return rest.slots(p) > roundingMax }
	if slices.ContainsFunc(s.points, hasRest) {
		all = append(all, rest)
	}

	idle := func(p *pb.SlotPoint) float64 { return max(0, p.GetSlots()-p.GetUsed()-p.GetHeld()) }
	return slices.Concat(all, named, []layer{
		{fill: fillHeld, name: "held back", slots: (*pb.SlotPoint).GetHeld},
		{fill: fillIdle, name: "idle", slots: idle},
	})
}

func (s slotSeries) slotChart() *chart {
	top := 1.0
	for _, p := range s.points {
		top = max(top, math.Round(p.GetSlots()), math.Floor(p.GetUsed()))
	}

	c := s.newChart(top)
	heights, last := make([]float64, len(s.points)), len(s.points)-1
	var latest []string
	for _, l := range s.layers() {
		var outline strings.Builder
		for i, p := range s.points {
			heights[i] += l.slots(p)
			fmt.Fprintf(&outline, "V%gH%g", c.y(heights[i]), c.x(s.start(i).Add(s.step)))
			c.Rows[i] = append(c.Rows[i], amount(l.slots(p)))
		}

		// Each area reaches the baseline and is painted behind the lower ones, which leaves no
		// seams.
		c.Areas = slices.Insert(c.Areas, 0, shape{l.fill, l.name, "M0 100" + outline.String() + "V100Z"})
		now := l.slots(s.points[last])
		c.Head = append(c.Head, l.name)
		c.Key = append(c.Key, part{Fill: l.fill, Name: l.name, Value: amount(now)})
		latest = append(latest, l.name+" "+amount(now))
		if l.flood && now > top/8 { // a thinner band has no space for a label
			c.Tags = append(c.Tags, label{c.y(heights[last] - now/2), l.name})
		}
	}

	c.Label = "Slots by tenant, now: " + strings.Join(latest, ", ")
	return c
}

// A curve is one line of the chart of waits. wait returns nil for a step without jobs.
type curve struct {
	fill, name, class string
	wait              func(*pb.SlotPoint) *pb.WorstWait
	longest           *pb.WorstWait
}

// curves returns the lines that have data.
func (s slotSeries) curves() []curve {
	all := []curve{
		{fill: "flood0", name: "flooding tenants", wait: func(p *pb.SlotPoint) *pb.WorstWait {
			return longer(nil, &pb.WorstWait{Wait: p.GetFloodWait()})
		}},
		{fill: fillOwn, class: "interactive", wait: (*pb.SlotPoint).GetInteractive},
		{fill: "tenant1", class: "batch", wait: (*pb.SlotPoint).GetBatch},
	}
	whose := "all tenants, "
	for i := range all {
		for _, p := range s.points {
			all[i].longest = longer(all[i].longest, all[i].wait(p))
		}
		if all[0].longest != nil {
			whose = "other waits, " // a flood's tenant is not marked as flooding in every round
		}
		all[i].name = cmp.Or(all[i].name, whose+all[i].class)
	}
	return slices.DeleteFunc(all, func(c curve) bool { return c.longest == nil })
}

// waitChart has a logarithmic axis, because a contained flood waits minutes while the other tenants
// wait milliseconds. Below linearMax it is nearly linear, or harmless jitter would fill the chart.
func (s slotSeries) waitChart() *chart {
	const linearMax = 500 * time.Millisecond
	height := func(d time.Duration) float64 { return math.Log1p(float64(d) / float64(linearMax)) }
	curves, top := s.curves(), 5*time.Second
	for _, l := range curves {
		top = max(top, l.longest.GetWait().AsDuration(), l.longest.GetTarget().AsDuration())
	}

	c := s.newChart(height(2 * top))
	c.Label, c.Levels = "Longest waits", nil
	for _, level := range []time.Duration{
		0, time.Second, 10 * time.Second, time.Minute, 10 * time.Minute, time.Hour, day,
	} {
		if level <= 2*top {
			c.Levels = append(c.Levels, label{c.y(height(level)), display.Duration(level)})
		}
	}

	for _, l := range curves {
		var path strings.Builder
		for i, p := range s.points {
			text, pen := "–", "L"
			if i == 0 || l.wait(s.points[i-1]) == nil {
				pen = "M"
			}

			if w := l.wait(p).GetWait(); w != nil {
				text = duration(w)
				// The stroke of no length makes a lone point visible.
				fmt.Fprintf(&path, "%s%g %gh0", pen, c.x(s.start(i).Add(s.step/2)),
					c.y(height(w.AsDuration())))
			}
			c.Rows[i] = append(c.Rows[i], text)
		}

		c.Head, c.Curves = append(c.Head, l.name), append(c.Curves, shape{l.fill, l.name, path.String()})
		c.Key = append(c.Key, part{Fill: l.fill, Name: l.name})
		c.Label += fmt.Sprintf("; %s: up to %s", l.name, duration(l.longest.GetWait()))
		if target := l.longest.GetTarget(); target != nil {
			c.addTarget(height(target.AsDuration()), l.class+" target "+duration(target))
		}
	}
	return c
}
