package statusservice

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/sched"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestSilentWorkersAreNeitherConnectedNorBusy(t *testing.T) {
	healthy := leader.SessionInfo{Slots: 4, Running: 1}
	silent := leader.SessionInfo{Slots: 4, Running: 3, Silent: true}

	for name, c := range map[string]struct {
		sessions             []leader.SessionInfo
		workers, slots, used int64
	}{
		"one of two": {[]leader.SessionInfo{healthy, silent}, 1, 4, 1},
		"all":        {[]leader.SessionInfo{silent, silent}, 0, 0, 0},
		"none":       {[]leader.SessionInfo{healthy, {Slots: 4, Running: 3}}, 2, 8, 4},
	} {
		overview := &pb.CellOverview{Slots: 8, UsedInteractive: 1, UsedBatch: 3}
		workers := countWorkers(c.sessions)
		workers.fit(overview)

		if workers.count != c.workers || workers.slots != c.slots || overview.GetSlots() != c.slots ||
			problem.UsedSlots(overview) != c.used {
			t.Errorf("%s: got %+v and %v", name, workers, overview)
		}
	}
}

func TestATenantsOwnWorkerAddsNoSlotsToTheCell(t *testing.T) {
	own := leader.SessionInfo{ID: leader.SessionID{Tenant: "acme"}, Slots: 100}
	if got := countWorkers([]leader.SessionInfo{{Slots: 4}, own}); got.count != 2 || got.slots != 4 {
		t.Errorf("got %+v, want two workers and four slots", got)
	}

	own.Silent, own.Running = true, 4
	if got := countWorkers([]leader.SessionInfo{own}); got.stranded != 0 {
		t.Errorf("its death takes %d jobs out of the cell's slots", got.stranded)
	}
}

func TestOnlyConnectedPlatformWorkersFormKinds(t *testing.T) {
	other := []cell.Operation{"other"}
	workers := countWorkers([]leader.SessionInfo{
		{Slots: 4, Running: 1, Operations: []cell.Operation{"mail.*"}},
		{Slots: 4, Running: 2, Operations: cell.OfferWithout([]cell.Operation{"mail.*"}, []cell.Operation{"mail.a"})},
		{Slots: 4, Operations: other, Gone: true},
		{Slots: 4, Operations: other, Silent: true},
		{Slots: 4, Unheard: true},
		{Slots: 4, Operations: other, ID: leader.SessionID{Tenant: "acme"}},
	})

	ready := map[cell.Operation]int64{"mail.a": 1, "mail.b": 2, "other": 4}
	got := describeKinds(workers.kinds, &sched.SlotsBySet{}, ready)
	if len(got) != 1 || got[0].GetSlots() != 8 || got[0].GetUsed() != 3 || got[0].GetWaiting() != 3 {
		t.Errorf("got %v", got)
	}
}
