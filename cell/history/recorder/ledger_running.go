package recorder

import (
	"maps"
	"time"

	"github.com/fairlead/fairlead/cell"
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

// storedRunning returns the running time in the files, whose attempts may have ended since.
func storedRunning(dir string) runningTime {
	stored := runningTime{}
	files, _ := list(dir, sumsSuffix)
	for _, f := range files {
		if totals, err := readSumsOf(dir, f.begins, ""); err != nil || totals.Running == 0 {
			continue
		}
		for key, u := range loadSheet(dir, f.begins).rows {
			stored.add(f.begins, key, u.Running)
		}
	}
	return stored
}

// runningTime divides the attempts' time among the hours, as far as the slots are counted. It
// leaves out the last outage, which the attempts' workers may not have survived.
func (l *ledger) runningTime(running []attempt) runningTime {
	t, until := runningTime{}, min(l.watched, l.position.At)
	for i := range running {
		from, key := max(running[i].since, until.Add(-attemptMax)), keyOf(&running[i].source)
		for hour := hours.Start(from); hour < until; hour = hour.Add(time.Hour) {
			begins, ends := max(from, hour), min(until, hour.Add(time.Hour))
			down := max(0, min(ends, l.outage.To).Sub(max(begins, l.outage.From)))
			t.add(hour, key, costing.SlotTime((ends.Sub(begins) - down).Microseconds()))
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
