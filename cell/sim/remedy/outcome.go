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
	// spellsMax bounds the spells of an outcome: those that are closer together are one.
	spellsMax = 40
	// An incident has ended if nobody is late in the last calmPart of a forecast.
	calmPart = 5
	// doneMax bounds how far ahead the end of the neighbour's work is told.
	doneMax = 365 * 24 * time.Hour
)

// Outcome is what came of a trial.
type Outcome struct {
	// Late counts the jobs of the harmed, and LateOthers those of tenants that had no part in the
	// incident. A forecast leaves out the jobs that are late already.
	Late, LateOthers int64
	Overdue          float64 // seconds that all of those waited beyond their promise
	// The rest is of the harmed. Kept is from when none is late; 0 when the trial does not get there.
	Longest time.Duration
	Spells  []Spell
	Kept    cell.Instant
	// tight says that they end a forecast waiting for over half of what is promised.
	tight bool
	// Done is about when the neighbour's recorded jobs are; 0 when that is not known.
	Done cell.Instant
}

// Spell is a time in which jobs were overdue.
type Spell struct{ From, To cell.Instant }

// score is how far the neighbour has come, in slot-seconds.
type score struct {
	recorded float64 // of its recorded jobs, started in the trial
	held     float64 // in the trial
}

func (t *trial) ofNeighbour(b *replay.Batch) bool { return b.Stream.Lane.ID.Tenant == t.Neighbour }

// waited counts jobs that waited until a time, unless they expired before.
func (t *trial) waited(b *replay.Batch, end cell.Instant) {
	o, l := &t.remedy.Outcome, b.Stream.Lane
	if t.ofNeighbour(b) || t.Own[l.ID] {
		return
	}
	patience, within := cmp.Or(b.Stream.Patience, doneMax), l.Objective.Within
	end = min(end, cmp.Or(b.Until, end), b.Last.Add(patience))
	if t.harmed[l] {
		o.Longest = max(o.Longest, min(end.Sub(b.First), patience))
		o.tight = o.tight || end > t.calm() && end.Sub(b.First) > within/2
	}
	late, already := b.Before(end.Add(-within)), b.Before(t.Work.From.Add(-within))
	if late == 0 || patience <= within || end <= t.Work.From {
		return
	}
	due := func(job int64) cell.Instant { return max(b.Ready(job).Add(within), t.Work.From) }
	o.Overdue += float64(late) * min(end.Sub(due(late/2)), patience-within).Seconds()
	if t.Work.Forecast {
		late -= already
	}
	if !t.harmed[l] {
		o.LateOthers += late
		return
	}
	o.Late += late
	o.addSpell(Spell{due(0), end}, t.Work.To.Sub(t.Work.From)/spellsMax)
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

// conclude counts what is left at the end of the trial.
func (t *trial) conclude() {
	bySeq := func(a, b *job) int { return cmp.Compare(a.Seq, b.Seq) }
	for _, j := range slices.SortedFunc(maps.Values(t.jobs), bySeq) {
		if j.crew != nil {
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
	if o.Kept = t.Work.From; len(o.Spells) > 0 {
		o.Kept = o.Spells[len(o.Spells)-1].To
	}
	if o.Kept >= t.calm() {
		o.Kept = 0
	}
	t.extrapolate()
}

// calm returns from when nobody may be late if the incident is to count as ended.
func (t *trial) calm() cell.Instant {
	if t.Work.Forecast {
		return t.Until - (t.Until-t.Work.From)/calmPart
	}
	return t.Until
}

// extrapolate lets the neighbour do the rest of its jobs at the pace that it had in the trial, or
// in its new cell.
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
	from, slots := t.now, t.score.held/t.now.Sub(t.Work.From).Seconds()
	if t.remedy.Kind == Move {
		from, slots = t.Work.From.Add(t.MoveTime), float64(t.MoveSlots)
	}
	if o := t.remedy; left < slots*doneMax.Seconds() {
		o.Done = max(o.Done, from.Add(time.Duration(left/slots*float64(time.Second))))
	} else {
		o.Done = 0
	}
}
