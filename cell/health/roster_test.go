package health

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func TestRosterKeepsEachWorkersLatestChange(t *testing.T) {
	began := cell.InstantOf(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))
	at := func(second int) cell.Instant { return began.Add(time.Duration(second) * time.Second) }

	// Each function says whether its worker is there at a second, and since when it is silent.
	fleet := map[string]func(int) (bool, cell.Instant){
		"finds the leader late": func(s int) (bool, cell.Instant) { return s >= 3, 0 },
		"reconnects":            func(s int) (bool, cell.Instant) { return s < 30 || s > 32, 0 },
		"new":                   func(s int) (bool, cell.Instant) { return s >= 40, 0 },
		"stops":                 func(s int) (bool, cell.Instant) { return s <= 50, 0 },
		"dies": func(s int) (bool, cell.Instant) {
			return s < 90, map[bool]cell.Instant{true: at(60)}[s > 65]
		},
		"freezes": func(s int) (bool, cell.Instant) {
			return true, map[bool]cell.Instant{true: at(60)}[s > 65 && s < 80]
		},
	}

	var r Roster
	for second := range 100 {
		r.Observe(at(second), func(yield func(Worker) bool) {
			for name, state := range fleet {
				if present, silent := state(second); present {
					yield(Worker{Session: name, SilentSince: silent})
				}
			}
		})
	}

	var got []string
	for _, e := range r.Events(at(100)) {
		got = append(got, fmt.Sprint(e.Session, " ", e.Change, " ", e.At.Sub(began).Seconds()))
	}
	want := []string{"freezes joined 80", "dies silent 60", "stops left 50", "new joined 40"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	if joins := r.Events(at(100).Add(Window)); len(joins) != 2 {
		t.Errorf("want only the two joins, got %v", joins)
	}
	if old := r.Events(at(100).Add(Window + DrainMax)); len(old) > 0 {
		t.Errorf("old events remain: %v", old)
	}
}

func TestTheLastMinuteShowsAnOutageAndItsEnd(t *testing.T) {
	var f Failures
	now := cell.InstantOf(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))
	play := func(seconds int, fails bool) Counts {
		for range seconds {
			now = now.Add(time.Second)
			if fails {
				f.Fail(now, Failure{Tenant: "acme", Name: "mail", First: true})
			} else {
				f.Succeed(now, "acme", "mail")
			}
		}
		return f.LastMinute(now, "mail")
	}

	play(600, false)
	if c := play(60, true); c.Succeeded > 0 || c.Failed < 50 {
		t.Errorf("during the outage: %+v", c)
	}
	if c := play(60, false); c.Failed > 0 || c.Succeeded < 50 {
		t.Errorf("after the outage: %+v", c)
	}
}

// A replacement that joins while the roster settles has no event, so nothing would offset the slots.
func TestAWorkerThatGoesAsALeaderBeginsLosesNoSlots(t *testing.T) {
	began := cell.InstantOf(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))
	lastSecond := map[string]int{"early": 5, "late": 20}

	var r Roster
	for second := range 30 {
		r.Observe(began.Add(time.Duration(second)*time.Second), func(yield func(Worker) bool) {
			for name, last := range lastSecond {
				if second <= last {
					yield(Worker{Session: name, Slots: 4})
				}
			}
		})
	}

	events := r.Events(began.Add(30 * time.Second))
	if len(events) != 2 || events[0].Slots != 4 || events[1].Slots != 0 {
		t.Errorf("the events are %v", events)
	}
}
