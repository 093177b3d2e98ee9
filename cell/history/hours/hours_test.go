package hours_test

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/history/hours"
)

func at(hour int) cell.Instant { return cell.Instant(time.Duration(480_000+hour) * time.Hour) }

// A tenant wanders between three cells, which lose records or not. With all records the outcomes
// are the true ones; with fewer, an hour is never called kept when a part of it is missing.
func TestLostRecordsNeverMakeAnHourKept(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		lossy, ledgers := rapid.Bool().Draw(t, "lossy"), make([]hours.Ledger, 3)
		home, since := 0, at(0)
		var truth []hours.Outcome
		var lacking []bool
		for h := range rapid.IntRange(1, 12).Draw(t, "hours") {
			var lanes [3]*hours.Lane
			outcome, visited := hours.Idle, []int{home}
			if to := rapid.IntRange(0, 5).Draw(t, "to"); to < 3 && to != home {
				home, since, visited = to, at(h).Add(30*time.Minute), append(visited, to)
			}
			for _, c := range visited {
				w := rapid.SampledFrom([]hours.Waits{
					{}, {OnTime: 3}, {Late: 1, PPM: 950_000}, {Overdue: 1, PPM: 950_000},
				}).Draw(t, "waits")
				if w.Jobs() > 0 || len(visited) > 1 || h == 0 {
					w.WasAway, w.Away = c != visited[0], c != home
					lanes[c] = &hours.Lane{Waits: w}
				}
				if w.AllLate() > 0 {
					outcome = hours.Missed
				} else if w.OnTime > 0 {
					outcome = max(outcome, hours.Kept)
				}
			}
			lacks := false
			for c := range ledgers {
				if lossy && rapid.IntRange(0, 3).Draw(t, "lost") == 0 {
					lacks = lacks || c == home || c == visited[0]
					continue
				}
				r := hours.Record{
					Start: at(h), Recorded: time.Hour, Lanes: [2]*hours.Lane{lanes[c]},
				}
				ledgers[c].Records = append(ledgers[c].Records, r)
			}
			truth, lacking = append(truth, outcome), append(lacking, lacks)
		}
		ledgers[home].Since[0] = since
		for n, h := range hours.Judge(at(len(truth))-1, at(0), ledgers) {
			got := h.Outcomes[0]
			if lacking[n] && got < hours.Unknown ||
				got != truth[n] && (!lossy || got != hours.Unknown) {
				t.Fatalf("hour %d is %v; it was %v, and lacks records: %v",
					n, got, truth[n], lacking[n])
			}
		}
	})
}

func TestAtTheBounds(t *testing.T) {
	for name, c := range map[string]struct {
		from, recorded time.Duration
		late           int64
		want           hours.Outcome
	}{
		"just enough in time":    {0, time.Hour, 5, hours.Kept},
		"one more late":          {0, time.Hour, 6, hours.Missed},
		"a restart":              {0, 56 * time.Minute, 0, hours.Kept},
		"an outage":              {0, 54 * time.Minute, 0, hours.Unknown},
		"late after an outage":   {0, time.Minute, 6, hours.Missed},
		"created within an hour": {50 * time.Minute, 10 * time.Minute, 0, hours.Kept},
	} {
		lane := &hours.Lane{OnTime: 95, Late: c.late, PPM: 950_000}
		from := at(0).Add(c.from)
		got := hours.Judge(at(1)-1, from, []hours.Ledger{{
			Records: []hours.Record{{
				Start: at(0), Recorded: c.recorded, Lanes: [2]*hours.Lane{lane},
			}},
			Since: [2]cell.Instant{from, from},
		}})
		if len(got) != 1 || got[0].Outcome() != c.want {
			t.Errorf("%s: %+v, want %v", name, got, c.want)
		}
	}
}

// Before the move, these hours are idle because the cell is the tenant's home.
func TestIdleHoursStayKnownAfterAMove(t *testing.T) {
	busy := &hours.Lane{OnTime: 1}
	arrived := &hours.Lane{WasAway: true}
	for name, c := range map[string]struct {
		lost int // an hour of the first cell, or -1
		want []hours.Outcome
	}{
		"all records": {-1, []hours.Outcome{hours.Idle, hours.Idle, hours.Idle, hours.Kept}},
		"a gap":       {1, []hours.Outcome{hours.Unknown, hours.Unknown, hours.Idle, hours.Kept}},
	} {
		ledgers := make([]hours.Ledger, 2)
		for h := range 5 {
			r := hours.Record{Start: at(h), Recorded: time.Hour}
			ledgers[1].Records = append(ledgers[1].Records, r)
			if h == 3 {
				r.Lanes[0] = busy // the other class never leaves a trace
			}
			if h != c.lost {
				ledgers[0].Records = append(ledgers[0].Records, r)
			}
		}
		ledgers[1].Records[4].Lanes = [2]*hours.Lane{arrived, arrived}
		ledgers[1].Since = [2]cell.Instant{at(4) + 1, at(4) + 1}

		for n, h := range hours.Judge(at(5)-1, at(0), ledgers)[:4] {
			if h.Outcome() != c.want[n] {
				t.Errorf("%s: hour %d is %v, want %v", name, n, h.Outcome(), c.want[n])
			}
		}
	}
}

// In the hour of an upgrade, one cell may have divided its waits while another has not.
func TestAFewDividedWaitsDoNotOverruleTheOthers(t *testing.T) {
	outage := hours.Lane{
		Late: 788, PPM: 950_000, Cause: cause.NoWorker,
	}
	burst := hours.Lane{
		Late: 3, PPM: 950_000, Cause: cause.OwnVolume,
		Beyond: cause.Parts{{Cause: cause.OwnVolume, Seconds: 4}},
	}

	for _, lanes := range [][]hours.Lane{{outage, burst}, {burst, outage}, {burst, outage, burst}} {
		var ledgers []hours.Ledger
		for _, l := range lanes {
			r := hours.Record{Start: at(0), Recorded: time.Hour, Lanes: [2]*hours.Lane{&l}}
			ledgers = append(ledgers, hours.Ledger{Records: []hours.Record{r}})
		}

		got := hours.Judge(at(1)-1, at(0), ledgers)[0].Lanes[0]
		if got.Cause != cause.NoWorker || len(got.Beyond) > 0 {
			t.Errorf("the outage became %v, divided as %v", got.Cause, got.Beyond)
		}
	}
}
