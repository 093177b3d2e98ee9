package demo

import (
	"fmt"
	"math"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
)

// service describes how the whale or its neighbors fared in one period.
type service struct {
	JobsPerSecond float64        `json:"jobs_per_second"`
	WaitP95       traffic.Millis `json:"wait_p95_ms"`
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
		of := func(jobs traffic.Jobs) service {
			return service{math.Round(10*jobs.Rate(from, to)) / 10, jobs.Waits(from, to, now).P95}
		}
		return period{of(l.Of(traffic.Noisy)), of(l.Of(traffic.Quiet))}
	}
	return periods{
		Before: between(markFlood, markDetected),
		During: between(markDetected, markMoved),
		After:  between(markMoved, markEnd),
	}
}

func (p periods) table() string {
	row := func(name string, text func(period) string) []string {
		return []string{name, text(p.Before), text(p.During), text(p.After)}
	}
	return columns([][]string{
		{"The migration", "before", "during", "after"},
		row("Whale, jobs per second", func(x period) string { return x.Whale.rate() }),
		row("       p95 wait", func(x period) string { return seconds(x.Whale.WaitP95) }),
		row("Neighbors, jobs per second", func(x period) string { return x.Neighbors.rate() }),
		row("           p95 wait", func(x period) string { return seconds(x.Neighbors.WaitP95) }),
	})
}

func (s service) rate() string { return fmt.Sprintf("%.1f", s.JobsPerSecond) }
