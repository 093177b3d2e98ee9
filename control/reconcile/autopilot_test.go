package reconcile

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/placement/fleet"
)

// unevenCluster has 60 small tenants in the cell one, and none in the cell two.
type unevenCluster struct {
	*cluster

	test *testing.T
}

func newUnevenCluster(t *testing.T) unevenCluster { return newUnevenClusterAt(t, cell.LevelMin) }

func newUnevenClusterAt(t *testing.T, level int) unevenCluster {
	c := unevenCluster{newClusterAt(t, level), t}
	c.run("autopilot on")

	c.run("cell one compute=1000", "agents a of=one", "do")
	for i := range 60 {
		c.run(fmt.Sprintf("tenant t%02d", i), "do")
	}
	c.run("cell two compute=1000", "agents b of=two", "do", "do", "time 25h")
	return c
}

func (c unevenCluster) run(lines ...string) {
	for _, line := range lines {
		c.command(c.test, line)
	}
}

func (c unevenCluster) wantStarts(when string, want int) {
	c.test.Helper()
	if got := len(Autopilot(c.view(), c.seen, c.now, c.cfg).Starts); got != want {
		c.test.Fatalf("%s: %d migrations start, want %d\n%s", when, got, want, c.survey())
	}
}

func TestAutopilotMovesSmallTenantsTogether(t *testing.T) {
	c := newUnevenCluster(t)
	c.wantStarts("beside a new cell", smallMovesMax)

	c.run("do")
	c.wantStarts("while those are under way", 0)

	c.run("advance t00 to=cut_over")
	c.wantStarts("after one has cut over", 1)
}

func TestLevelingWaitsForWorkers(t *testing.T) {
	c := newUnevenCluster(t)
	before := CellsMark(c.view(), c.seen, c.now, c.cfg)

	c.seen.Staffing = map[cell.ID]fleet.Staffing{"one": {Uncovered: []cell.ID{"two"}}}
	c.wantStarts("while the new cell lacks workers", 0)
	if CellsMark(c.view(), c.seen, c.now, c.cfg) == before {
		t.Error("the fingerprint is unchanged, so an outdated survey would be used")
	}
}

// A new leader has not yet heard about workers, limits and budgets.
func TestLevelingWaitsAfterAnElection(t *testing.T) {
	c := newUnevenCluster(t)
	c.seen.Since = c.now

	c.run("time 9m")
	c.wantStarts("just after the election", 0)
	held := Snapshot(c.view(), c.seen, c.now, c.cfg).Rebalance().Held
	if !strings.Contains(strings.Join(held, "\n"), "new leader") {
		t.Errorf("held = %q, want it to say why the tenants stay", held)
	}

	c.run("time 2m")
	c.wantStarts("once the leader has settled", smallMovesMax)
}

// A state that was stored at level 11 has no record of pinned workers, which may run only monthly.
func TestLevelingWaitsForTheOperatorAfterAnUpgrade(t *testing.T) {
	c := newUnevenClusterAt(t, 11)
	c.wantStarts("before the upgrade", 0)

	c.apply(command.SetFeatureLevel{Level: cell.LevelMin, Time: c.now})
	c.run("time 1000h")
	c.wantStarts("long after the upgrade", 0)

	c.apply(command.UpdateCell{Cell: "one", PinnedWorkers: new(false), Time: c.now})
	c.wantStarts("once the cell with tenants is known to have none", smallMovesMax)
}

func TestLevelingAvoidsCellsThatHadPinnedWorkers(t *testing.T) {
	for _, id := range []cell.ID{"one", "two"} {
		c := newUnevenCluster(t)
		before, _ := c.view().Cell(id)
		sighting := map[cell.ID]fleet.Staffing{id: {PinnedSeen: c.now}}

		c.seen.Staffing = sighting
		c.wantStarts("before the worker is recorded", 0)
		c.run("do")
		if after, _ := c.view().Cell(id); after.Generation != before.Generation {
			t.Errorf("%s has a new generation, which rejects a concurrent migration", id)
		}

		c.seen.Staffing = nil
		c.run("time 1000h")
		c.wantStarts("under a leader that never saw the worker", 0)
		held := Snapshot(c.view(), c.seen, c.now, c.cfg).Rebalance().Held
		if !strings.Contains(strings.Join(held, "\n"), "--pinned-workers=false "+string(id)) {
			t.Errorf("held = %q, want the command for %s", held, id)
		}

		c.seen.Staffing = sighting
		c.apply(command.UpdateCell{Cell: id, PinnedWorkers: new(false), Time: c.now})
		c.wantStarts("once the operator has retired the worker", smallMovesMax)
	}
}

// The log's clock never goes back, so one leader with a wrong clock leaves it in the future.
func TestRunningPinnedWorkersCountWhateverTheClock(t *testing.T) {
	c := newUnevenCluster(t)
	c.apply(command.UpdateCell{Cell: "one", PinnedWorkers: new(false), Time: c.now.Add(time.Hour)})

	c.seen.Staffing = map[cell.ID]fleet.Staffing{"one": {Pinned: 4, PinnedSeen: c.now}}
	c.wantStarts("beside a pinned worker", 0)
}

func TestLevelingKeepsAnOperatorsMoves(t *testing.T) {
	c := newUnevenCluster(t)
	for i := range 50 {
		c.run(fmt.Sprintf("migrate t%02d to=two", i), fmt.Sprintf("advance t%02d to=released", i))
	}

	c.run("time 25h")
	c.wantStarts("a day after the moves", 0)
}
