package compare

import (
	"fmt"
	"slices"
	"time"

	"github.com/fairlead/fairlead/e2e/ledger"
)

// A Measure is one way in which a tenant can fare worse.
type Measure string

// The measures, by their names in intended.txt.
const (
	Rejections      Measure = "rejections"
	Failures        Measure = "failures"
	EvictedFailures Measure = "evicted failures"
	EvictedResults  Measure = "evicted results"
	Calls           Measure = "calls"
	Waits           Measure = "waits"
	Reports         Measure = "reports"
)

func measures() []Measure {
	return []Measure{Rejections, Failures, EvictedFailures, EvictedResults, Calls, Waits, Reports}
}

// tally returns the jobs that the measure counts, or nil if it does not count jobs.
func (m Measure) tally(f ledger.Fare) ledger.Tally {
	return map[Measure]ledger.Tally{
		Rejections: f.Rejected, Failures: f.Unsuccessful,
		EvictedFailures: f.EvictedFailures, EvictedResults: f.EvictedResults,
	}[m]
}

// count returns the value of any measure but Waits.
func (m Measure) count(f ledger.Fare) int {
	if m == Calls {
		return f.Calls
	}
	if m == Reports {
		return f.Reports
	}
	return m.tally(f).Total()
}

// The margins within which two runs differ by chance.
const (
	// A count must grow by this factor, and then by a further margin.
	countFactor = 1.5
	jobsMargin  = 3
	callsMargin = 10

	// A wait must grow likewise. The percentile of manyWaits or more varies less.
	waitFactor      = 2
	waitMargin      = 5 * time.Second
	manyWaits       = 100
	manyWaitsMargin = 2 * time.Second

	// reportsMin health summaries must have named a tenant for their absence to count.
	reportsMin = 4
)

// A Difference is one way in which one party fared clearly worse.
type Difference struct {
	Measure Measure
	// Old and New hold the same tenants in the same order.
	Old, New Party
}

// Subject is the same whenever the difference recurs.
func (d Difference) Subject() string { return fmt.Sprintf("%v fares worse in %s", d.New, d.Measure) }

func (d Difference) String() string {
	if d.Measure == Waits {
		return fmt.Sprintf("%s: %v instead of %v", d.Subject(), d.New.waits(), d.Old.waits())
	}
	return fmt.Sprintf("%s: %d with %d accepted jobs, instead of %d with %d", d.Subject(),
		d.New.sum(d.Measure.count), d.New.jobs(), d.Old.sum(d.Measure.count), d.Old.jobs())
}

// Worse returns the ways in which parties fared clearly worse in the second run than in the first.
func Worse(before, after []ledger.Fare) []Difference {
	old := parties(alsoIn(before, after))

	var differences []Difference
	for i, party := range parties(alsoIn(after, before)) {
		for _, m := range measures() {
			if d := (Difference{m, old[i], party}); d.exceedsChance(0) {
				differences = append(differences, d)
			}
		}
	}
	return differences
}

// alsoIn returns the fares of the tenants that the other run has too.
func alsoIn(fares, other []ledger.Fare) []ledger.Fare {
	return slices.DeleteFunc(slices.Clone(fares), func(f ledger.Fare) bool {
		return !slices.ContainsFunc(other, func(o ledger.Fare) bool { return o.Tenant == f.Tenant })
	})
}

// exceedsChance reports whether the party fared worse by more than the margins, not counting the
// given number of excused jobs.
func (d Difference) exceedsChance(excused int) bool {
	was, is := d.Old.sum(d.Measure.count), d.New.sum(d.Measure.count)-excused

	// A tenant at a limit may get a different number of jobs accepted.
	scale := max(1, float64(d.New.jobs())/float64(max(1, d.Old.jobs())))
	grew := func(was, is, margin int) bool {
		return float64(is) > float64(was)*scale*countFactor+float64(margin)
	}
	// A tenant with a few jobs could never exceed the whole margin.
	margin := min(jobsMargin, d.Old.jobs()/2)

	switch d.Measure {
	case Rejections:
		// If most jobs were already rejected, only the accepted ones can change by a factor.
		return grew(was, is, margin) || is > was && grew(d.New.jobs()+excused, d.Old.jobs(), margin)
	case Failures:
		return grew(was, is, margin)
	case EvictedFailures, EvictedResults:
		return grew(was, is, 0)
	case Calls:
		// More calls are the price of a job that no longer fails.
		return grew(was, is, callsMargin) && d.New.sum(Failures.count) >= d.Old.sum(Failures.count)
	case Waits:
		return waitsLonger(d.Old.waits(), d.New.waits())
	case Reports:
		return was >= reportsMin*len(d.Old) && is == 0 && d.stillTroubled()
	}
	return false
}

func waitsLonger(was, is ledger.Waits) bool {
	margin := waitMargin
	if min(len(was), len(is)) >= manyWaits {
		margin = manyWaitsMargin
	}
	return is.P90() > was.P90()*waitFactor+margin
}

// stillTroubled reports whether the new health summary had as much to report as the old one.
func (d Difference) stillTroubled() bool {
	wasted, wait := d.New.wasted(), d.New.waits().P90()
	return wasted > 0 && wasted >= d.Old.wasted() || wait > waitMargin && wait >= d.Old.waits().P90()
}
