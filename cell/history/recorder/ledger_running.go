package recorder

import (
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/copies"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/history/hours"
)

// This file keeps the hours' [costing.Usage.Running] current; see running.go.

// runningTime has the time of running attempts in each hour.
type runningTime map[cell.Instant]map[rowKey]costing.SlotTime

func (t runningTime) add(hour cell.Instant, key rowKey, amount costing.SlotTime) {
	if amount <= 0 {
		return
	}
	if t[hour] == nil {
		t[hour] = map[rowKey]costing.SlotTime{}
	}
	t[hour][key] += amount
}

func (t runningTime) set(hour cell.Instant, amounts map[rowKey]costing.SlotTime) {
	t[hour] = amounts
	if len(amounts) == 0 {
		delete(t, hour)
	}
}

// differences returns the hours in which t and other differ. An hour may appear twice.
func (t runningTime) differences(other runningTime) (starts []cell.Instant) {
	for _, side := range [...]runningTime{t, other} {
		for hour := range side {
			if !maps.Equal(t[hour], other[hour]) {
				starts = append(starts, hour)
			}
		}
	}
	return starts
}

// storedRunning returns the running time in the files, whose attempts may have ended since, and the
// outages that it leaves out.
func storedRunning(dir string) (stored runningTime, outages []copies.Span) {
	stored = runningTime{}
	files, _ := list(dir, sumsSuffix)
	for _, f := range files {
		totals, err := readSumsOf(dir, f.begins, "")
		outages = append(outages, totals.Outages...)
		if err != nil || totals.Running == 0 {
			continue
		}
		for key, u := range loadSheet(dir, f.begins).rows {
			stored.add(f.begins, key, u.Running)
		}
	}
	return stored, outages
}

// noteOutage notes a time without slot counts if it is long, and forgets the outages that no
// attempt can span. from is 0 before a cell's first count, which ends no outage.
func (l *ledger) noteOutage(from, to cell.Instant) {
	l.outages = slices.DeleteFunc(l.outages, func(o copies.Span) bool {
		return to.Sub(o.To) > attemptMax
	})
	if n := len(l.outages); n > 0 {
		from = max(from, l.outages[n-1].To) // a replay may find an outage again
	}

	if from != 0 && to.Sub(from) > slotsValid {
		s, outage := l.sheet(hours.Start(to)), copies.Span{From: from, To: to}
		s.Outages, l.outages = append(s.Outages, outage), append(l.outages, outage)
	}
}

// runningTime divides the attempts' time among the hours, as far as the slots are counted. It
// leaves out the outages, which the attempts' workers may not have survived.
func (l *ledger) runningTime(running []attempt) runningTime {
	t, until := runningTime{}, min(l.watched, l.position.At)
	for i := range running {
		from, key := max(running[i].since, until.Add(-attemptMax)), keyOf(&running[i].source)
		for hour := hours.Start(from); hour < until; hour = hour.Add(time.Hour) {
			begins, ends := max(from, hour), min(until, hour.Add(time.Hour))
			ran := ends.Sub(begins)
			for _, o := range l.outages {
				ran -= max(0, min(ends, o.To).Sub(max(begins, o.From)))
			}
			t.add(hour, key, costing.SlotTime(ran.Microseconds()))
		}
	}
	return t
}

// setRunning replaces the sheet's running time.
func (s *sheet) setRunning(now cell.Instant, amounts map[rowKey]costing.SlotTime) {
	for key := range amounts {
		s.row(key)
	}

	for key, u := range s.rows {
		if u.Running != amounts[key] {
			u.Running = amounts[key]
			s.change(now)
		}
	}
}
