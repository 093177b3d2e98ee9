package placement

import (
	"math"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/arith"
)

// Load is an amount of each resource that placement counts.
type Load struct {
	Compute cell.Rate // cost per second, in micro-units: 1,000,000 is one slot's worth where the unit is slot-seconds
	Jobs    int64     // jobs that have not ended
	Bytes   int64     // bytes that they hold
}

// AmountMax caps each resource of a demand or capacity, so that a sum of 90,000 cannot overflow.
// Larger amounts are clamped.
const AmountMax = 100_000_000_000_000

// Add returns l + m for each resource, saturating on overflow.
func (l Load) Add(m Load) Load {
	return Load{
		Compute: cell.Rate(arith.Add(int64(l.Compute), int64(m.Compute))), Jobs: arith.Add(l.Jobs, m.Jobs),
		Bytes: arith.Add(l.Bytes, m.Bytes),
	}
}

// Sub returns l - m for each resource, which may be negative. It undoes an Add that did not
// saturate.
func (l Load) Sub(m Load) Load {
	return Load{
		Compute: cell.Rate(arith.Sub(int64(l.Compute), int64(m.Compute))), Jobs: arith.Sub(l.Jobs, m.Jobs),
		Bytes: arith.Sub(l.Bytes, m.Bytes),
	}
}

// Max returns the larger of l and m, resource by resource.
func (l Load) Max(m Load) Load {
	return Load{Compute: max(l.Compute, m.Compute), Jobs: max(l.Jobs, m.Jobs), Bytes: max(l.Bytes, m.Bytes)}
}

// Min returns the smaller amount of each resource.
func (l Load) Min(m Load) Load {
	return Load{Compute: min(l.Compute, m.Compute), Jobs: min(l.Jobs, m.Jobs), Bytes: min(l.Bytes, m.Bytes)}
}

// Scale returns l times f, rounded down and saturating. NaN counts as 0.
func (l Load) Scale(f float64) Load {
	return Load{Compute: cell.Rate(times(int64(l.Compute), f)), Jobs: times(l.Jobs, f), Bytes: times(l.Bytes, f)}
}

// Dominant returns the largest share that l is of capacity, over the resources: 1 is all of one. A
// resource without a capacity counts for nothing.
func (l Load) Dominant(capacity Load) float64 {
	share := 0.0
	if capacity.Compute > 0 {
		share = float64(l.Compute) / float64(capacity.Compute)
	}
	if capacity.Jobs > 0 {
		share = max(share, float64(l.Jobs)/float64(capacity.Jobs))
	}
	if capacity.Bytes > 0 {
		share = max(share, float64(l.Bytes)/float64(capacity.Bytes))
	}
	return share
}

// String lists the nonzero amounts, such as "compute 0.5, jobs 12", or returns "nothing".
func (l Load) String() string {
	var parts []string
	for r := range resources {
		if n := l.amount(r); n != 0 {
			parts = append(parts, r.String()+" "+r.format(n))
		}
	}
	if len(parts) == 0 {
		return "nothing"
	}
	return strings.Join(parts, ", ")
}

func times(a int64, f float64) int64 {
	switch p := math.Floor(float64(a) * f); {
	case math.IsNaN(p):
		return 0
	case p >= math.MaxInt64:
		return math.MaxInt64
	case p <= math.MinInt64:
		return math.MinInt64
	default:
		return int64(p)
	}
}

// bounded clamps every amount to between 0 and [AmountMax].
func (l Load) bounded() Load {
	return Load{
		Compute: max(0, min(l.Compute, AmountMax)), Jobs: max(0, min(l.Jobs, AmountMax)),
		Bytes: max(0, min(l.Bytes, AmountMax)),
	}
}

// resource is one of a load's amounts.
type resource int

const (
	compute resource = iota
	jobs
	bytes
	resources // how many there are
)

func (r resource) String() string { return [...]string{"compute", "jobs", "bytes", "resources"}[r] }

// format formats an amount of the resource.
func (r resource) format(n int64) string {
	if r == compute {
		return cell.FormatUnits(n)
	}
	return formatInt(n)
}

func (l Load) amount(r resource) int64 {
	switch r {
	case compute:
		return int64(l.Compute)
	case jobs:
		return l.Jobs
	case bytes, resources:
	}
	return l.Bytes
}

// Day is a load in each hour of the day, in UTC.
type Day [HoursPerDay]Load

// HoursPerDay is how many slots a [Day] has.
const HoursPerDay = 24

// Add returns d + m, hour by hour.
func (d Day) Add(m Day) Day {
	for h := range d {
		d[h] = d[h].Add(m[h])
	}
	return d
}

// Peak returns the largest amount of each resource, whatever the hour.
func (d Day) Peak() Load {
	var top Load
	for h := range d {
		top = top.Max(d[h])
	}
	return top
}
