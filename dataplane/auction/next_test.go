package auction

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sharing"
)

func (r *rig) want(turns []*Turn, want map[cell.ID]int64) {
	r.t.Helper()
	if got := jobsByCell(turns); !maps.Equal(got, want) {
		r.t.Errorf("the turns have the jobs %v, want %v", got, want)
	}
}

func TestBacklogsShareByWeight(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		ids := []cell.ID{"a", "b", "c"}
		r, weights, all := newRig(t, ids...), map[cell.ID]float64{}, 0.0
		for _, id := range ids {
			weights[id] = float64(1 + random.IntN(9))
			all += weights[id]
			r.show(id, r.status(backlog(weights[id])))
		}

		var turns []*Turn
		var slots int64
		for w := range 1 + random.IntN(12) {
			p := pollOf(fmt.Sprint(w), 1, 1+random.Int64N(30))
			slots += p.Slots
			turns = append(turns, r.open(p)...)
		}

		for id, weight := range weights {
			got, want := jobsByCell(turns)[id], float64(slots)*weight/all
			if math.Abs(float64(got)-want) > 2 {
				t.Errorf("seed %d: cell %s has %d slots, want %.1f", seed, id, got, want)
			}
		}
	}
}

func TestPrioritiesComeBeforeWeights(t *testing.T) {
	r := newRig(t, "leftover", "backlog", "small", "reserved")
	r.show("leftover", r.status(bidOf(sharing.Leftover, longest, 10, 0)))
	r.show("backlog", r.status(backlog(100)))
	r.show("small", r.status(oneJob()))
	r.show("reserved", r.status(bidOf(sharing.Reserved, 0, 2, 1)))

	r.want(r.open(pollOf("first", 1, 2)), map[cell.ID]int64{"reserved": 2})
	r.want(r.open(pollOf("second", 1, 4)), map[cell.ID]int64{"small": 1, "backlog": 3})
}

func TestFloodsTakeHalfOfTheSpareSlotsAtOnce(t *testing.T) {
	r := newRig(t, "a", "b")
	for _, id := range []cell.ID{"a", "b"} {
		status := r.status(backlog(1))
		status.Demands = []sharing.Demand{{
			Pools:  []sharing.PoolID{offer.ID()},
			Limits: headroom.Limits{BusyMax: [...]int64{headroom.Unlimited, 44, 44, 42}, LargeMax: 40},
		}}
		r.show(id, status)
	}

	turns := r.open(pollOf("w", 1, 48))
	r.want(turns, map[cell.ID]int64{"a": 10, "b": 10})
	if got := turns[0].Elsewhere.Uses[0].Large; got != 10 {
		t.Errorf("a cell is told of %d slots of large tenants elsewhere, want 10", got)
	}
}

func TestWorkerServesOnlyCellsWhoseLabelsItHas(t *testing.T) {
	r := newRig(t, "eu", "any")
	r.show("eu", r.status(backlog(1)))
	r.SetCells(r.now, []Cell{{ID: "eu", Labels: []string{"residency=eu"}}, {ID: "any"}})

	r.want(r.open(pollOf("w", 1, 4)), nil)
	if got := r.Roster("eu", 0).Pools; len(got) != 0 {
		t.Errorf("the cell's roster is %v, want none", got)
	}
}

func TestCellsKeepToTheirOwnWorkers(t *testing.T) {
	r := newRig(t, "a", "b")
	for _, id := range []cell.ID{"a", "b"} {
		p := pollOf("of-"+string(id), 1, 8)
		p.Leases = map[cell.ID]int64{id: 5}
		r.open(p)
	}

	r.show("b", r.status(bidOf(sharing.Ahead, 0, 3, 1)))
	if got := r.only(r.Next(r.now)).Session; got != "of-b" {
		t.Errorf("the jobs went to the worker %s, want of-b", got)
	}
}

func TestTrialsOfAllCellsTakeAQuarterOfTheWorkers(t *testing.T) {
	ids := []cell.ID{"a", "b", "c", "d"}
	r := newRig(t, append(ids, "busy")...)
	for w, id := range ids {
		status := r.status()
		status.Summons = []sharing.Summons{
			{Session: fmt.Sprint(w), Reason: sharing.Emptying, Pool: offer.ID(), Peers: 8},
		}
		r.show(id, status)
	}

	var alone []string
	for w := range 8 {
		for _, turn := range r.open(pollOf(fmt.Sprint(w), 1, 4)) {
			if turn.Exclusive {
				alone = append(alone, turn.Session)
			}
			r.Finish(r.now, turn, Result{})
		}
	}
	if want := []string{"0", "1"}; !slices.Equal(alone, want) {
		t.Errorf("the workers %v are set aside, want %v", alone, want)
	}

	r.show("busy", r.status(backlog(1)))
	r.want(r.Next(r.now), map[cell.ID]int64{"busy": 24})
}

func TestWorkerOnTrialServesNoOtherCell(t *testing.T) {
	r := newRig(t, "a", "b")
	for id, reason := range map[cell.ID]sharing.Reason{"a": sharing.Emptying, "b": sharing.OnTrial} {
		status := r.status(backlog(1))
		status.Summons = []sharing.Summons{{Session: "w", Reason: reason}}
		r.show(id, status)
	}
	r.want(r.open(pollOf("w", 1, 4)), map[cell.ID]int64{"b": 0})
}

func interactive(b sharing.Bid) sharing.Bid {
	b.Class = cell.ClassInteractive
	return b
}

func TestTurnNamesTheClassesThatWonIt(t *testing.T) {
	r := newRig(t, "pool", "whale")
	r.show("whale", r.status(backlog(1), interactive(backlog(1))))
	r.show("pool", r.status(interactive(oneJob())))

	want := map[cell.ID][2]int64{"pool": {1, 0}, "whale": {5, 4}}
	for _, turn := range r.open(pollOf("w", 1, 10)) {
		if turn.Won != want[turn.Cell] {
			t.Errorf("cell %s has won %v, want %v", turn.Cell, turn.Won, want[turn.Cell])
		}
	}
}

func TestClassesShareByTheMeanOfThePolicies(t *testing.T) {
	r := newRig(t, "batch", "interactive")
	batch, other := r.status(backlog(1)), r.status(interactive(backlog(1)))
	batch.BatchShare, other.BatchShare = 0.9, 0.5
	r.show("batch", batch)
	r.show("interactive", other)
	r.want(r.open(pollOf("w", 1, 10)), map[cell.ID]int64{"batch": 7, "interactive": 3})
}

func TestOverflowQueueComesAfterBothClasses(t *testing.T) {
	r := newRig(t, "overflow", "backlog")
	r.show("overflow", r.status(interactive(bidOf(sharing.Overflow, longest, 10, 1))))
	r.show("backlog", r.status(backlog(1)))
	r.want(r.open(pollOf("w", 1, 10)), map[cell.ID]int64{"backlog": 10})
}

// A cell reports the end of short jobs late. If the next cell believed that, it would find the
// fleet full, refuse its turn, and lose the slot to the flood.
func TestTurnShowsItsSlotsAsFree(t *testing.T) {
	r := newRig(t, "flood", "small")
	full := r.status(backlog(1))
	full.Uses[0].Leases, full.Uses[0].Long = [2]int64{8, 40}, 5
	r.show("flood", full)
	r.show("small", r.status(bidOf(sharing.Ahead, 0, 3, 1)))

	for i, worker := range []string{"first", "second"} {
		p := pollOf(worker, 1, 24)
		p.Leases = map[cell.ID]int64{"flood": 23}
		away := r.only(r.open(p)).Elsewhere.Uses[0].Leases
		if want := [2]int64{8, 39 - int64(i)}; away != want {
			t.Errorf("the %s turn shows the other cells with %v leases, want %v", worker, away, want)
		}
	}
}

func TestCellLearnsWhatItsOrganizationsHoldElsewhere(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	holds := func(id cell.ID, held ...sharing.Organization) {
		waiting := oneJob()
		waiting.Weights[0].Organization = "acme"
		status := r.status(waiting)
		status.Organizations = held
		r.show(id, status)
	}
	want := func(id cell.ID, want ...sharing.Organization) {
		t.Helper()
		if got := r.Elsewhere(r.now, id).Organizations; !slices.Equal(got, want) {
			t.Errorf("cell %s is told %v, want %v", id, got, want)
		}
	}
	acme := func(held int64) sharing.Organization {
		return sharing.Organization{ID: "acme", Held: held}
	}

	holds("a", acme(3), sharing.Organization{ID: "globex", Held: 9})
	holds("b", acme(4))
	holds("c")
	want("a", acme(4))
	want("b", acme(3))
	want("c", acme(7))

	holds("a")
	want("b")
	holds("b")
	if len(r.organizations) > 0 {
		t.Errorf("the board still has %v", r.organizations)
	}
}

func TestCellRefillsOnlySlotsThatItWouldWin(t *testing.T) {
	short := func(b sharing.Bid, leases int64) sharing.Bid {
		b.Short, b.Leases = true, leases
		return b
	}
	for name, c := range map[string]struct {
		own    sharing.Bid
		rivals []sharing.Bid
		want   int64
	}{
		"alone":          {short(backlog(1), 30), nil, headroom.Unlimited},
		"by weight":      {short(backlog(1), 30), []sharing.Bid{short(backlog(3), 10)}, 10},
		"long jobs":      {backlog(1), nil, 0},
		"a small tenant": {short(backlog(1), 30), []sharing.Bid{oneJob()}, 0},
		"another class":  {short(backlog(1), 30), []sharing.Bid{interactive(backlog(1))}, 0},
	} {
		r := newRig(t, "a", "b")
		status := r.status(c.own)
		status.Uses[0].Leases[1] = c.own.Leases
		r.show("a", status)
		r.show("b", r.status(c.rivals...))
		if got := r.Elsewhere(r.now, "a").Uses[0].Keep[1]; got != c.want {
			t.Errorf("%s: the cell may keep %d leases, want %d", name, got, c.want)
		}
	}
}

// A flood that prefetches takes over each slot that it frees, so the small tenant would never find
// the fleet below its limit.
func TestFloodStopsPrefetchingWhileASmallTenantNeedsASlot(t *testing.T) {
	short := func(b sharing.Bid) sharing.Bid {
		b.Short = true
		return b
	}
	full := func(r *rig, bids ...sharing.Bid) *sharing.Status {
		status, limits := r.status(bids...), headroom.NoLimits()
		limits.BusyMax[headroom.Burst], limits.BusyMax[headroom.Bulk] = 0, 0
		status.Demands = []sharing.Demand{{Pools: []sharing.PoolID{offer.ID()}, Limits: limits}}
		return status
	}

	burst := short(bidOf(sharing.Ahead, int(headroom.Burst), 5, 1))
	for name, c := range map[string]struct {
		small []sharing.Bid
		want  map[cell.ID]int64
	}{
		"alone":          {nil, map[cell.ID]int64{"flood": 2}},
		"beside a burst": {[]sharing.Bid{burst}, map[cell.ID]int64{}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "flood", "small")
			r.show("flood", full(r, short(backlog(1))))
			r.show("small", full(r, c.small...))

			p := pollOf("w", 1, 24)
			p.Prefetch, p.Leases = 2, map[cell.ID]int64{"flood": 24}
			r.want(r.open(p), c.want)
		})
	}
}
