package measure

import (
	"slices"
	"time"
)

const (
	// A load is steady once it has lasted for steadyPeriods periods. A period is steadyPeriod or
	// steadyRuns run times, whichever is longer, so that it has several jobs.
	steadyPeriods, steadyPeriod, steadyRuns = 3, 20 * time.Second, 8
	// A load beyond steadyMax times the slots is a flood however long it lasts. Fewer slots than
	// steadySlotsMin count as that many, so that a fleet can grow from its first worker.
	steadyMax, steadySlotsMin = 2, 16
	// catchUp is the multiple of its steady load that a lane with a backlog may ask for.
	catchUp = 1.3
)

// steadyLoad is the load, in slots, that a lane keeps submitting. It tells a large tenant, for which
// workers should be added, from a flood. The zero value has none.
type steadyLoad struct {
	loads [steadyPeriods]float32 // the newest first

	// The present period has lasted for seconds, in which jobs have become ready.
	seconds, jobs float32
	// peak is the greatest length of the present backlog. independent is set if the backlog was empty
	// or outgrew its peak in this period. Otherwise it may be refilled as fast as it runs, and its
	// arrivals would rise with every new worker.
	peak        float32
	independent bool
}

// observe adds a round. elapsed and run are in seconds.
func (s *steadyLoad) observe(elapsed, run float64, ready, slots int64) {
	if backlog := float32(ready); backlog == 0 || backlog > s.peak {
		s.peak = backlog
		s.independent = true
	}

	s.seconds += float32(elapsed)
	if float64(s.seconds) < max(steadyPeriod.Seconds(), steadyRuns*run) {
		return
	}

	load := float64(s.jobs/s.seconds) * run
	if !s.independent || load > float64(steadyMax*max(slots, steadySlotsMin)) {
		load = float64(s.slots())
	}
	copy(s.loads[1:], s.loads[:])
	s.loads[0] = float32(load)
	*s = steadyLoad{loads: s.loads, peak: s.peak}
}

func (s *steadyLoad) slots() float32 { return slices.Min(s.loads[:]) }
