// Package usable computes how many slots some jobs can use under their limits.
//
// Every limit lets a number of jobs run at once, or a number start in a second. A rate fills as
// many slots as jobs start during one run: 10 a second fill 20 slots with jobs of 2 seconds, and
// 3,000 with jobs of five minutes. Jobs can use the slots that the tightest of their limits fills,
// and the jobs under one limit divide it.
package usable

import (
	"cmp"
	"slices"
	"time"
)

// burstSpan is the time over which a burst is spread. Workers that arrived later would miss it.
const burstSpan = 40 * time.Second

// Limit is a budget, a running cap or the like, counted in the jobs of one queue.
type Limit struct {
	ID                ID
	AtOnce, PerSecond float64
	// Burst is how many jobs a rate would let start right now. A daily quota fills few slots on
	// average, but holds back no job until it is spent.
	Burst float64
}

// ID identifies a limit that several queues may have. With the zero value, a queue has it alone.
type ID struct{ Owner, Name string }

func (l *Limit) fills(run float64) float64 {
	return l.AtOnce + max(l.PerSecond*run, l.Burst*min(1, run/burstSpan.Seconds()))
}

// Queue is some waiting jobs with the same limits.
type Queue struct {
	Jobs int64
	// Startable is how many of them their concurrency keys would let start now.
	Startable float64
	Limits    []Limit
}

// Demand is the slots that some jobs with the same limits ask for.
type Demand struct {
	Slots float64
	// Running jobs have passed their limits, so Slots is never lowered below them.
	Running float64
	Run     float64 // of one job, in seconds
	Limits  []Limit
}

func (d *Demand) granted() float64 { return min(d.Slots, d.Running) }

// Alone returns the slots that the jobs could use if no others shared their limits.
func (d *Demand) Alone() float64 {
	slots := d.Slots
	for i := range d.Limits {
		slots = min(slots, d.Limits[i].fills(d.Run))
	}
	return max(slots, d.granted())
}

// user is a demand under one limit, which would fill the given slots with its jobs.
type user struct {
	*Demand
	fills float64
}

// Fit lowers the demands to the slots that they can use together.
func Fit(demands []Demand) {
	var limits [][]user
	index := map[ID]int{}
	for i := range demands {
		d := &demands[i]
		d.Slots = d.Alone()
		for _, l := range d.Limits {
			if l.ID == (ID{}) || l.fills(d.Run) <= 0 {
				continue
			}

			at, known := index[l.ID]
			if !known {
				at = len(limits)
				index[l.ID], limits = at, append(limits, nil)
			}
			limits[at] = append(limits[at], user{d, l.fills(d.Run)})
		}
	}

	// Narrow limits come first, so that no part of a wide one goes to jobs that cannot use it.
	slices.SortStableFunc(limits, func(a, b []user) int { return cmp.Compare(len(a), len(b)) })
	for _, users := range limits {
		divide(users)
	}
}

// divide gives the unused part of a limit to its users, in proportion to their further demands.
func divide(users []user) {
	unused, asked := 1.0, 0.0
	for _, u := range users {
		unused -= u.granted() / u.fills
		asked += (u.Slots - u.granted()) / u.fills
	}

	unused = max(0, unused)
	if asked > unused {
		for _, u := range users {
			u.Slots = u.granted() + (u.Slots-u.granted())*unused/asked
		}
	}
}
