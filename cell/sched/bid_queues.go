package sched

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// A status covers hundreds of lanes, of which few have changed since the last one. Each lane
// therefore keeps a summary of its queues until a queue or one of its tenant's run times changes.
//
// How many of the jobs a lane may bid for also depends on the free slots, which change all the
// time. The summary therefore lists the queues in a form that is quick to count again.

// summary describes a lane's queues in one offer set, for its bids.
type summary struct {
	set   drr.SetID
	basis speedBasis

	queues   int
	leases   int64
	runnable []runnableQueue // in the lane's order
	limited  bool            // one of those is of a limited operation

	// tally is the last result of count, which was for terms. No bid has the zero terms.
	terms bidTerms
	tally tally
}

type runnableQueue struct {
	jobs int64
	rank headroom.Rank
	speed
}

// speed classifies run times; see [sharing.Bid].
type speed struct{ short, instant bool }

// speedBasis differs whenever the speed of any tenant's queues may have changed.
type speedBasis struct {
	shortMax time.Duration
	changes  uint64
}

// bidTerms limits and ranks the jobs that a lane bids for.
type bidTerms struct {
	left    int64 // the jobs that the tenant's caps allow
	jobsMax int64 // see priorityOf

	// rest is the best rank for any but the first job of a queue. Only the first job of a backlog
	// or of an operation gets a better one.
	rest          headroom.Rank
	admitsLimited bool
}

// tally is the jobs that a lane adds to a bid.
type tally struct {
	jobs  [headroom.Ranks]int64
	speed // of the slowest queue
}

// summaryOf returns a lane's summary, and walks its queues only if necessary. The result is valid
// until the next call.
func (bd *bidding) summaryOf(l *lane, set drr.SetID) *summary {
	for i := range l.summaries {
		if sum := &l.summaries[i]; sum.set == set {
			if sum.basis != bd.speedBasis() {
				bd.summarize(sum, l, set)
			}
			return sum
		}
	}

	// A forgotten summary may still have a list to reuse.
	n := len(l.summaries)
	l.summaries = slices.Grow(l.summaries, 1)[:n+1]
	bd.summarize(&l.summaries[n], l, set)
	return &l.summaries[n]
}

// forgetSummaries must be called after every change to a lane's queues or its tenant's run times.
func (l *lane) forgetSummaries() { l.summaries = l.summaries[:0] }

func (bd *bidding) summarize(sum *summary, l *lane, set drr.SetID) {
	*sum = summary{set: set, basis: bd.speedBasis(), runnable: sum.runnable[:0]}
	for _, q := range l.walked() {
		if bd.offersOf(q)>>set&1 == 0 {
			continue
		}

		sum.queues++
		sum.leases += q.slots
		if q.offers() {
			entry := runnableQueue{jobs: int64(q.size), rank: q.rank, speed: bd.speedOfQueue(q)}
			sum.runnable = append(sum.runnable, entry)
			sum.limited = sum.limited || q.rank == rankLimited
		}
	}
}

// count returns the jobs that the lane may bid for.
func (sum *summary) count(terms bidTerms) *tally {
	terms.admitsLimited = terms.admitsLimited && sum.limited // or it would cause needless counts
	if terms == sum.terms {
		return &sum.tally
	}

	t := tally{short: true, instant: true}
	left := terms.left
	for _, q := range sum.runnable {
		if q.rank == rankLimited && !terms.admitsLimited {
			continue
		}

		// Instant jobs need large batches, and soon return their slots.
		jobs := min(left, q.jobs)
		if !q.instant {
			jobs = min(jobs, terms.jobsMax)
		}
		left -= jobs
		t.add(q, jobs, terms.rest)
	}

	sum.terms, sum.tally = terms, t
	return &sum.tally
}

func (t *tally) add(q runnableQueue, jobs int64, rest headroom.Rank) {
	t.short = t.short && q.short
	t.instant = t.instant && q.instant

	if q.rank < rest {
		t.jobs[q.rank] += min(1, jobs)
		t.jobs[rest] += max(0, jobs-1)
	} else {
		t.jobs[min(q.rank, headroom.Bulk)] += jobs
	}
}

func (bd *bidding) speedBasis() speedBasis {
	return speedBasis{shortMax: bd.shortMax(), changes: bd.shared.speedChanges}
}

func (bd *bidding) speedOfQueue(q *queue) speed {
	if !bd.headroomEnabled() {
		return speed{short: true, instant: true} // run times are unknown, so any job is prefetched
	}
	if ran, known := bd.typical(q.lane.owner, q.operation); known {
		return bd.speedOf(ran)
	}
	return speed{}
}
