package console

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// A wait is shown as a bar that is grey up to the SLO target and red beyond it.
type wait struct {
	Bar  bar
	Text string
	Late bool
}

// newWait draws a wait on the scale shared by a table's rows. sloTarget is 0 if no SLO covers the
// wait.
func newWait(waited, sloTarget, scale time.Duration) *wait {
	w := &wait{Text: display.Duration(waited), Late: sloTarget > 0 && waited > sloTarget}
	w.Bar = bar{whole: scale.Seconds(), Tick: scaled(sloTarget.Seconds(), scale.Seconds())}.
		fill(fillRest, 0, waited.Seconds())
	if w.Late {
		w.Bar = w.Bar.fill(fillOver, sloTarget.Seconds(), waited.Seconds())
	}
	return w
}

// widen extends a scale to fit one more wait and its target.
func widen(scale, waited, sloTarget time.Duration) time.Duration {
	return max(scale, waited+waited/16, sloTarget+sloTarget/2)
}

// A split is the parts of a wait, the longest first.
type split struct {
	Bar   bar
	Parts []part
}

type part struct{ Fill, Name, Value, Note string }

// splitWait describes the parts that the API names. It returns nil for a wait too short to divide.
func splitWait(parts map[string]time.Duration, neighbours []string) *split {
	s, at := &split{}, 0.0
	for _, d := range parts {
		s.Bar.whole += d.Seconds()
	}

	names := slices.Sorted(maps.Keys(parts))
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(parts[b], parts[a]) })
	for _, name := range names {
		d, reason := parts[name], cause.OfPartNamed(name)
		if d < time.Millisecond {
			break
		}

		p := part{Fill: fillRest, Name: cause.PartText(name), Value: display.Duration(d)}
		switch {
		case reason == cause.Neighbour:
			p.Fill = fillCause
			if len(neighbours) > 0 {
				p.Note = "mostly " + strings.Join(neighbours, ", ")
			}
		case reason == cause.Move: // a copy is suspended while the source still serves the job
			p.Name, p.Note = "during a migration", "may include the wait in the former cell"
		case reason.Row().Party == cause.Tenant:
			p.Fill = fillOwn
		}

		s.Parts, s.Bar = append(s.Parts, p), s.Bar.fill(p.Fill, at, at+d.Seconds())
		at += d.Seconds()
	}

	if len(s.Parts) == 0 {
		return nil
	}
	return s
}

// selfCaused reports whether the tenant itself is the cause, so that its late jobs breach no SLO.
func selfCaused(name string) bool { return cause.Named(name).Own() }

// waitsFor completes "it waits".
func waitsFor(why *pb.ExplainJobResponse, class pb.Class) string {
	reason := problem.Reason(why)
	if row := reason.Row(); row.Slots && reason != cause.Sidelined {
		return "for a free " + className(class) + " slot"
	} else if reason != cause.Unknown && row.Wait != "" {
		return row.Wait
	}
	return "to start"
}
