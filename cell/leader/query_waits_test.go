package leader

import (
	"math"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func TestLoggedWaits(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		script string
		want   cell.WaitParts // of the job A1
	}{
		"no worker, then a neighbour": {
			"submit B run=3s\nsubmit A\nrun 2s\nworker w",
			cell.WaitParts{cell.WaitNoWorker: 2 * s, cell.WaitNeighbours: 3 * s},
		},
		"before this leader": {
			"submit A\nrun 2s\nrestart after=3s\nrun 1s\nworker w",
			cell.WaitParts{cell.WaitUnknown: 5 * s, cell.WaitNoWorker: s},
		},
		"a delay does not count as waiting": {
			"submit A delay=2s\nrun 3s\nworker w", cell.WaitParts{cell.WaitNoWorker: s},
		},
		"a delay ends without a leader": {
			"submit A delay=2s\nrestart after=5s\nworker w",
			cell.WaitParts{cell.WaitUnknown: 3 * s},
		},
		"its own worker is busy": {
			"submit A\nsubmit A priority=5 run=2s\nworker w tenant=A",
			cell.WaitParts{cell.WaitOwnJobs: 2 * s},
		},
		"a retry begins another wait": {
			"submit A fails=1\nrun 2s\nworker w", cell.WaitParts{},
		},
		"a short wait": {"submit A\nrun 99ms\nworker w", cell.WaitParts{}},
	} {
		t.Run(name, func(t *testing.T) {
			x := &script{t: t}
			x.runLines("tenant A\ntenant B\n" + c.script + "\nrun 10s\nrestart")
			j := x.w.state.Job(x.w.names["A1"].id)
			got := x.w.lead.Query().Waited(j)
			if !j.State.Ended() || got != (cell.Wait{Parts: c.want}) {
				t.Errorf("%v after %v, want %v", j.State, got, c.want)
			}
		})
	}
}

func TestWaitSoFar(t *testing.T) {
	x := &script{t: t}
	x.runLines(`tenant A
		tenant B
		tenant C
		worker w slots=4
		submit C run=1m
		submit B 2 run=1m
		submit A 2 run=1m
		run 8s`)
	want := cell.Wait{
		Parts: cell.WaitParts{
			cell.WaitOwnJobs: 2 * time.Second, cell.WaitNeighbours: 6 * time.Second,
		},
		Neighbours: [...]cell.Neighbour{
			{Tenant: "B", Time: 4 * time.Second, Run: 8 * time.Second},
			{Tenant: "C", Time: 2 * time.Second, Run: 8 * time.Second},
			{},
		},
	}
	e, _ := x.w.lead.Query().Explain(x.w.now, "A", x.w.names["A2"].id)
	longest, _ := x.w.lead.Query().frontWait(e.Job.Lane.ID)
	if got := x.w.lead.Query().Waited(e.Job); got != want || longest != want {
		t.Errorf("waited %v, the longest %v, want %v", got, longest, want)
	}
}

// TestDeadWorkersLoseSlotTime has half of the slots die: they are missed until they are replaced.
func TestDeadWorkersLoseSlotTime(t *testing.T) {
	x := &script{t: t}
	x.runLines("tenant A\nworker v slots=2\nworker w slots=2\nsubmit A 100 run=20s")
	for _, step := range []struct {
		script string
		lost   float64
	}{
		{"run 41s", 0}, {"kill w\nrun 3m", 0.5}, {"worker u slots=2\nrun 1m", 0},
	} {
		before := x.w.lead.core.sched.Query().SlotTime()
		x.runLines(step.script)
		after := x.w.lead.core.sched.Query().SlotTime()
		lost := (after.Lost - before.Lost) / (after.Live - before.Live)
		if math.Abs(lost-step.lost) > 0.02 {
			t.Errorf("%q: %.3f of the slot time is lost, want %.1f", step.script, lost, step.lost)
		}
	}
}
