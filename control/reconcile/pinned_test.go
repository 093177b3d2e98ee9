package reconcile

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/placement"
	"github.com/fairlead/fairlead/placement/fleet"
)

// Cost reports need to know whether a dedicated cell has workers of its own.
func TestPinnedWorkersOfADedicatedCellAreRecorded(t *testing.T) {
	c := newUnevenCluster(t)
	c.apply(command.CreateCell{Cell: "spare", Kind: placement.KindDedicated, Replicas: 1, Time: c.now})
	if got := recordPinnedWorkers(c.view(), c.seen, c.now); len(got) != 0 {
		t.Fatalf("without pinned workers, got %v", got)
	}

	c.seen.Staffing = map[cell.ID]fleet.Staffing{"spare": {Pinned: 4}}
	c.run("do")
	if spare, _ := c.view().Cell("spare"); spare.UnpinnedSince != 0 {
		t.Error("the spare still counts as having no pinned workers")
	}
}
