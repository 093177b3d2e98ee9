package sched

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// newRetriedBacklog returns a lane whose backlog has waited for a minute, behind retries that have
// waited for a second.
func newRetriedBacklog(t tester, backlog, retries int) *rig {
	d := newRig(t, nil)
	for range backlog {
		d.add(Item{Lane: laneOf("a")})
	}

	d.Advance(1059 * second)
	for n := range retries {
		d.add(Item{Lane: laneOf("a"), Created: 900*second + cell.Instant(n)})
	}

	d.Advance(1060 * second)
	return d
}

func TestRetriesDoNotHideTheLongestWait(t *testing.T) {
	for _, c := range []struct{ backlog, retries int }{
		{1, 1}, {1, headsSeen}, {270, 3}, {5000, 40}, {5000, 1000},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			d := newRetriedBacklog(t, c.backlog, c.retries)

			if w, _ := d.Query().LongestWait(laneOf("a")); w.Parts.Total() != time.Minute {
				t.Errorf("LongestWait = %v, want 1m", w.Parts.Total())
			}
			if w, _ := d.Query().FrontWait(laneOf("a")); w.Parts.Total() != time.Second {
				t.Errorf("FrontWait = %v, want 1s", w.Parts.Total())
			}
		})
	}
}

// The backlog would otherwise be counted with the late jobs of another operation.
func TestRetriesDoNotHideALateQueue(t *testing.T) {
	d := newRetriedBacklog(t, 40, 3)
	late := d.Query().LateHeads(laneOf("a"), 5*time.Second)
	if len(late) != 1 || late[0].Waited != time.Minute || late[0].Jobs != 43 {
		t.Errorf("the late heads are %+v", late)
	}
}

func BenchmarkLongestWait(b *testing.B) {
	for _, backlog := range []int{10, 100_000} {
		qy := newRetriedBacklog(b, backlog, backlog/100).Query()
		b.Run(fmt.Sprint("front/", backlog), func(b *testing.B) {
			for b.Loop() {
				qy.FrontWait(laneOf("a"))
			}
		})
		b.Run(fmt.Sprint("longest/", backlog), func(b *testing.B) {
			for b.Loop() {
				qy.LongestWait(laneOf("a"))
			}
		})
	}
}
