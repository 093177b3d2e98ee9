package sim

import (
	"slices"
	"sort"
	"testing"

	"github.com/fairlead/fairlead/cell/sched"
)

// This file defines the rows of the scorecard.

// party is how the jobs of one cohort fared.
type party struct {
	P95, Mean float64 // waits
	Late      float64 // the part that waits longer than the tolerance
}

// result is how everybody fared in one scene under one mode.
type result struct {
	Small, Largest, Bulk party

	Started float64 // the part of the small tenants' jobs that start
	Left    float64 // the part of all jobs that still wait at the end
	Busy    float64 // the part of the slots

	tenants tenantResults // only in the scenes of [sampleScene]
}

func (s *scene) result(t *testing.T, mode sched.Isolation) result {
	t.Helper()
	records := s.play(t, s.jobs, s.policy(t, mode, int(sched.DefaultConfig().KeptMaxPercent)))

	partyOf := func(waits []float64) party {
		late := len(waits) - sort.SearchFloat64s(waits, s.tolerance())
		return party{p95Of(waits), meanOf(waits), float64(late) / float64(max(1, len(waits)))}
	}
	bulk := slices.Concat(s.waits(records, cohortImport), s.waits(records, cohortBursts))
	score := s.score(records, 0)
	x := result{
		Small: partyOf(s.waits(records, cohortSmall)), Bulk: partyOf(bulk),
		Largest: partyOf(s.waits(records, cohortLargest)), Started: score.Started, Busy: score.Busy,
	}

	if s.sampled {
		x.tenants = s.scoreTenants(records)
	}
	for _, r := range records {
		x.Left += oneIf(r.State == StateWaiting) / float64(len(records))
	}
	return x
}

// comparison is a result beside that of the same scene with isolation off.
type comparison struct {
	result

	off       result
	alone     float64 // see score.Alone
	tolerance float64
}

func (c comparison) doubles(wait, than float64) float64 { return oneIf(wait > 2*than+c.tolerance) }

// row is a line of the scorecard.
type row struct {
	name string
	// score summarizes some scenes, of which there may be none.
	score func([]comparison) float64
}

// percentRow returns a row that averages a value between 0 and 1 over the scenes.
func percentRow(name string, value func(comparison) float64) row {
	return row{name, func(scenes []comparison) (percent float64) {
		for _, c := range scenes {
			percent += 100 * value(c) / float64(len(scenes))
		}
		return percent
	}}
}

var (
	largestLate = percentRow("The largest tenant's late jobs", func(c comparison) float64 {
		return c.Largest.Late
	})
	smallLate = percentRow("The other tenants' late jobs", func(c comparison) float64 {
		return c.Small.Late
	})
	largestDoubles = percentRow("The largest tenant's p95 wait doubles", func(c comparison) float64 {
		return c.doubles(c.Largest.P95, c.off.Largest.P95)
	})
	smallDoubles = percentRow("The other tenants' p95 wait doubles", func(c comparison) float64 {
		return c.doubles(c.Small.P95, c.off.Small.P95)
	})
	bulkDoubles = percentRow("The bulk work's mean wait doubles", func(c comparison) float64 {
		return c.doubles(c.Bulk.Mean, c.off.Bulk.Mean)
	})
	pilesUp = percentRow("Work piles up", func(c comparison) float64 {
		return oneIf(c.Left > c.off.Left+0.02)
	})
	smallIsolated = percentRow("The other tenants are isolated", func(c comparison) float64 {
		return oneIf(c.Small.P95 <= c.alone+c.tolerance)
	})
	smallKeepUp = percentRow("The other tenants keep up", func(c comparison) float64 {
		return oneIf(c.Started >= 0.95)
	})
	smallStop = percentRow("Under half of their jobs start", func(c comparison) float64 {
		return oneIf(c.Started < 0.5)
	})
	busySlots = percentRow("Busy slots", func(c comparison) float64 { return c.Busy })
)
