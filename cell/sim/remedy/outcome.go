package remedy

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sim/replay"
)

const (
	// spellsMax limits the spells of an outcome. Spells that are too close together are merged.
	spellsMax = 40
	// An incident has ended if nobody is late in the last calmPart of a forecast.
	calmPart = 5
	// doneMax limits how far ahead the end of the neighbor's work is predicted.
	doneMax = 365 * 24 * time.Hour
)

// Outcome is the result of a trial.
type Outcome struct {
	// Late counts the late jobs of the affected lanes, and LateOthers those of tenants outside the
	// incident. A forecast excludes jobs that are already late.
	Late, LateOthers int64
	// LateFlood and LateEveryday count the neighbor's late jobs in the same way.
	LateFlood, LateEveryday int64
	// LongestEveryday is the longest wait of the everyday jobs.
	LongestEveryday time.Duration
	// Overdue is the total seconds by which jobs were late, except the neighbor's and those of lanes
	// that delay themselves.
	Overdue float64
	// everydayOverdue is the same for the neighbor's everyday jobs, and everydayWaits is set if some
	// of them are overdue when the trial ends.
	everydayOverdue float64
	everydayWaits   bool
	// These describe the affected lanes. Kept is the time from which no job is late, or 0 if the
	// trial does not reach it.
	Longest time.Duration
	Spells  []Spell
	Kept    cell.Instant
	// started counts their jobs that start in the trial.
	started int64
	// tight is set if waits exceed half of the SLO at the end of a forecast.
	tight bool
	// Done estimates when the neighbor's recorded jobs finish, or is 0 if unknown.
	Done cell.Instant
}

// Spell is a time in which jobs were overdue.
type Spell struct{ From, To cell.Instant }

// score is the neighbor's progress, in slot-seconds.
type score struct {
	recorded float64 // of its recorded jobs, started in the trial
	held     float64 // in the trial
}

func (t *trial) ofNeighbour(b *replay.Batch) bool { return b.Stream.Lane.ID.Tenant == t.Neighbour }

// waited counts jobs that waited until a time, unless they expired before.
func (t *trial) waited(b *replay.Batch, end cell.Instant) {
	o, l := &t.remedy.Outcome, b.Stream.Lane
	patience, within := cmp.Or(b.Stream.Patience, doneMax), l.Objective.Within
	end = min(end, cmp.Or(b.Until, end), b.Last.Add(patience))
	if t.everyday[b.Stream] {
		o.LongestEveryday = max(o.LongestEveryday, min(end.Sub(b.First), patience))
	}
	if t.affected[l] {
		o.Longest = max(o.Longest, min(end.Sub(b.First), patience))
		o.tight = o.tight || (end > t.calm() && end.Sub(b.First) > within/2)
	}

	late, already := b.Before(end.Add(-within)), b.Before(t.Work.From.Add(-within))
	if late == 0 || patience <= within || end <= t.Work.From {
		return
	}

	due := func(job int64) cell.Instant { return max(b.Ready(job).Add(within), t.Work.From) }
	overdue := float64(late) * min(end.Sub(due(late/2)), patience-within).Seconds()
	if t.Work.Forecast {
		late -= already
	}

	switch {
	case t.everyday[b.Stream]:
		o.LateEveryday += late
		o.everydayOverdue += overdue
		o.everydayWaits = o.everydayWaits || end >= t.Until
	case t.ofNeighbour(b):
		o.LateFlood += late
	case t.affected[l]:
		o.Late += late
		o.Overdue += overdue
		o.addSpell(Spell{due(0), end}, t.Work.To.Sub(t.Work.From)/spellsMax)
	case t.Own[l.ID]:
		o.LateOthers += late
	default:
		o.LateOthers += late
		o.Overdue += overdue
	}
}

func (o *Outcome) addSpell(s Spell, gap time.Duration) {
	for n := len(o.Spells); n > 0 && o.Spells[n-1].To.Add(gap) >= s.From; n-- {
		s = Spell{min(s.From, o.Spells[n-1].From), max(s.To, o.Spells[n-1].To)}
		o.Spells = o.Spells[:n-1]
	}
	o.Spells = append(o.Spells, s)
}

// ran counts a job that has ended, or runs when the trial does.
func (t *trial) ran(j *job) {
	if !t.ofNeighbour(&j.batch) {
		return
	}
	t.score.held += min(j.at, t.now).Sub(max(j.at.Add(-j.run), t.Work.From)).Seconds()
	if !j.batch.Expected {
		t.remedy.Done = max(t.remedy.Done, j.at)
		if j.batch.First != 0 {
			t.score.recorded += j.run.Seconds()
		}
	}
}

// conclude counts the jobs that remain at the end of the trial.
func (t *trial) conclude() {
	bySeq := func(a, b *job) int { return cmp.Compare(a.Seq, b.Seq) }
	for _, j := range slices.SortedFunc(maps.Values(t.jobs), bySeq) {
		if j.fleetState != nil {
			t.ran(j)
		} else if !j.counted {
			t.waited(&j.batch, t.Until)
		}
	}

	for _, q := range t.queues {
		for _, c := range q.batches.Heap {
			t.waited(new(c.take(c.Jobs-c.taken)), t.Until)
		}
	}

	o := &t.remedy.Outcome
	o.Kept = t.Work.From
	if len(o.Spells) > 0 {
		o.Kept = o.Spells[len(o.Spells)-1].To
	}
	if o.Kept >= t.calm() {
		o.Kept = 0
	}
	t.extrapolate()
}

// calm returns the time from which no job may be late for the incident to count as ended.
func (t *trial) calm() cell.Instant {
	if t.Work.Forecast {
		return t.Until - (t.Until-t.Work.From)/calmPart
	}
	return t.Until
}

// extrapolate estimates when the neighbor's remaining jobs finish, at its pace in the trial.
func (t *trial) extrapolate() {
	left := -t.score.recorded
	for _, b := range t.Work.Batches {
		if t.ofNeighbour(&b) && !b.Expected {
			left += float64(b.Jobs) * b.Run.Seconds()
		}
	}

	if left < time.Millisecond.Seconds() {
		return
	}

	slots := t.score.held / t.now.Sub(t.Work.From).Seconds()
	if remedy := t.remedy; left < slots*doneMax.Seconds() {
		remedy.Done = max(remedy.Done, t.now.Add(time.Duration(left/slots*float64(time.Second))))
	} else {
		remedy.Done = 0
	}
}
