package localcluster

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// service describes how the whale or its neighbors fared in one period.
type service struct {
	JobsPerSecond float64 `json:"jobs_per_second"`
	WaitP95MS     float64 `json:"wait_p95_ms"`
}

// period is one column of the before-and-after table.
type period struct {
	Whale     service `json:"whale"`
	Neighbors service `json:"neighbours"`
}

// periods covers the flood: before, during and after the whale's migration.
type periods struct {
	Before period `json:"before"`
	During period `json:"during"`
	After  period `json:"after"`
}

func (l *ledger) periods(now time.Time) periods {
	between := func(first, last int) period {
		from, to := l.marks[first], l.marks[last]
		of := func(whose func(int) bool) service {
			rate := math.Round(10*l.rateOf(whose, from, to)) / 10
			return service{rate, milliseconds(l.waitOf(whose, from, to, now))}
		}
		return period{of(isWhale), of(isNeighbor)}
	}
	return periods{
		Before: between(markFlood, markDetected),
		During: between(markDetected, markMoved),
		After:  between(markMoved, markEnd),
	}
}

func (p periods) table() string {
	const format = "%-28s%9s%9s%9s\n"
	var b strings.Builder
	row := func(name string, text func(period) string) {
		fmt.Fprintf(&b, format, name, text(p.Before), text(p.During), text(p.After))
	}
	fmt.Fprintf(&b, format, "The migration", "before", "during", "after")
	row("Whale, jobs per second", func(x period) string { return x.Whale.rate() })
	row("       p95 wait", func(x period) string { return x.Whale.wait() })
	row("Neighbors, jobs per second", func(x period) string { return x.Neighbors.rate() })
	row("           p95 wait", func(x period) string { return x.Neighbors.wait() })
	return b.String()
}

func (s service) rate() string { return fmt.Sprintf("%.1f", s.JobsPerSecond) }

func (s service) wait() string {
	return seconds(time.Duration(s.WaitP95MS * float64(time.Millisecond)))
}

// comparison describes the table in sentences.
func (r *WhaleReport) comparison() string {
	text := fmt.Sprintf("Waits include every job that waited in a period, however old. Without the "+
		"flood, the neighbors' p95 wait was %s.", seconds(r.waits.before))
	before, after := r.periods.Before.Whale.JobsPerSecond, r.periods.After.Whale.JobsPerSecond
	if !r.Moved() || before == 0 {
		return text
	}
	return fmt.Sprintf("In the %v after its migration, the whale ran at %.0f%% of its rate in the "+
		"pool. %s", afterTime, 100*after/before, text)
}
