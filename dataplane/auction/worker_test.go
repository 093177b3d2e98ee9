package auction

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sharing"
)

func (r *rig) respond(session string) []*Turn {
	r.t.Helper()
	turns, again := r.Respond(r.now, session)
	if again != 0 {
		r.t.Fatalf("the poll waits for %v, want a response", again.Sub(r.now))
	}
	return turns
}

// leaveSlowCellBehind returns a turn that has outlasted the first poll of the worker w.
func leaveSlowCellBehind(t *testing.T) (*rig, *Turn) {
	r := newRig(t, "fast", "slow")
	r.show("slow", r.status(oneJob()))
	slow := r.only(r.open(pollOf("w", 1, 4)))
	r.show("fast", r.status(oneJob()))
	r.grant(r.only(r.Next(r.now)))

	r.wait(Patience)
	r.want(r.respond("w"), map[cell.ID]int64{"fast": 1})
	return r, slow
}

func TestSlowCellsJobsGoWithTheNextPoll(t *testing.T) {
	r, slow := leaveSlowCellBehind(t)
	r.want(r.open(pollOf("w", 2, 4)), nil)
	r.grant(slow)
	r.want(r.respond("w"), map[cell.ID]int64{"slow": 1})
}

func TestJobsDoNotWaitAgainForACellThatWasLate(t *testing.T) {
	r, late := leaveSlowCellBehind(t)
	r.open(pollOf("w", 2, 4))
	r.grant(late)
	r.respond("w")

	// beginBoth returns the slow cell's turn, after the fast cell has granted a job.
	beginBoth := func(sequence int64) *Turn {
		r.show("slow", r.status(oneJob()))
		slow := r.only(r.open(pollOf("w", sequence, 4)))
		r.show("fast", r.status(oneJob()))
		r.grant(r.only(r.Next(r.now)))
		return slow
	}
	timely := beginBoth(3)
	r.want(r.respond("w"), map[cell.ID]int64{"fast": 1})

	r.open(pollOf("w", 4, 4))
	r.grant(timely)
	r.want(r.respond("w"), map[cell.ID]int64{"slow": 1})

	beginBoth(5)
	if _, again := r.Respond(r.now, "w"); again == 0 {
		t.Error("the poll does not wait for a cell that has recovered")
	}
}

func TestLateJobsAreReturnedAfterAPollElsewhere(t *testing.T) {
	r, slow := leaveSlowCellBehind(t)
	r.open(pollOf("w", 3, 4))
	r.grant(slow)

	r.want(r.Next(r.now), map[cell.ID]int64{"slow": 0})
	delivered, _ := r.Respond(r.now, "w")
	r.want(delivered, nil)
}

func TestRepeatedPollAsksForItsJobsAgain(t *testing.T) {
	r := newRig(t, "a", "b")
	r.show("a", r.status(oneJob()))
	r.grant(r.only(r.open(pollOf("w", 1, 1))))
	r.respond("w")

	r.show("b", r.status(backlog(1)))
	r.want(r.open(pollOf("w", 1, 1)), map[cell.ID]int64{"a": 0})
}

func TestRosterLeavesOutTheSlotsOfAnUnreachableCell(t *testing.T) {
	r := newRig(t, "a", "b")
	p := pollOf("w", 1, 8)
	p.Leases = map[cell.ID]int64{"a": 2, "b": 3}
	r.open(p)

	r.Unreachable(r.now, "b")
	r.wait(TickEvery)
	if got := r.Roster("a", 0).Pools[0].Workers[0].Slots; got != 5 {
		t.Errorf("the worker is listed with %d slots, want 5", got)
	}
}

func TestBoardForgetsEverything(t *testing.T) {
	r := newRig(t, "a")
	r.show("a", r.status(backlog(1)))
	turn := r.only(r.open(pollOf("w", 1, 8)))
	r.Close(r.now, "w")
	r.SetCells(r.now, nil)
	r.grant(turn)

	r.wait(fullSilence)
	if len(r.workers)+len(r.pools)+len(r.totals)+len(r.needs) > 0 {
		t.Errorf("the board is %+v, want it empty", r.Board)
	}
}

func TestTooManyPoolsAreRejected(t *testing.T) {
	r := newRig(t, "a")
	var err error
	for n := range PoolsMax + 1 {
		p := pollOf(fmt.Sprint(n), 1, 1)
		p.Operations = []cell.Operation{cell.Operation(fmt.Sprint("op", n))}
		_, err = r.Open(r.now, p)
	}

	if _, ok := errors.AsType[*cell.LimitError](err); !ok {
		t.Errorf("the last poll got %v, want a limit error", err)
	}
	if got := r.Workers(); got != PoolsMax {
		t.Errorf("the board has %d workers, want %d", got, PoolsMax)
	}
}

func TestFrozenCellStopsCountingAgainstOthers(t *testing.T) {
	r := newRig(t, "frozen", "healthy")
	last := r.status()
	last.Uses[0].Leases[1], last.Uses[0].Long = 40, 40
	r.show("frozen", last)
	longAfter := func(d time.Duration) (slots int64) {
		for range d / TickEvery {
			r.show("healthy", r.status())
			r.wait(TickEvery)
		}
		for _, use := range r.Elsewhere(r.now, "healthy").Uses {
			slots += use.Long
		}
		return slots
	}

	if got := longAfter(sharing.WatchMax + Patience); got != 40 {
		t.Errorf("while a status is only late, %d slots count as the cell's, want 40", got)
	}
	if got := longAfter(2 * time.Second); got != 0 {
		t.Errorf("after three seconds of silence, %d slots count as the cell's, want 0", got)
	}

	r.show("frozen", last)
	if got := longAfter(TickEvery); got != 40 {
		t.Errorf("after the cell has responded, %d slots count as the cell's, want 40", got)
	}
}

func TestWorkerIsToldThatNoCellHasSpaceForIt(t *testing.T) {
	r := newRig(t, "a")
	p := pollOf("w", 1, 1)
	p.Operations = []cell.Operation{"rare"}
	r.open(p)

	status := r.status()
	status.Rejected = []sharing.PoolID{p.ID()}
	r.show("a", status)
	p.Sequence++
	if _, err := r.Open(r.now, p); !errors.As(err, new(*cell.LimitError)) {
		t.Errorf("the poll got %v, want a limit error", err)
	}
}

// A cell may have any version from the last that it confirmed to the last that was sent.
func TestRosterChangesAddUpToTheRoster(t *testing.T) {
	random, r := rand.New(rand.NewPCG(1, 0)), newRig(t, "a", "b")
	var pools []sharing.Pool
	var confirmed uint64
	for step := range int64(3000) {
		p := pollOf(fmt.Sprint(random.IntN(12)), step+1, 1+random.Int64N(2))
		p.Labels, p.Leaving = []string{fmt.Sprint("zone=", random.IntN(2))}, random.IntN(5) == 0
		r.open(p)
		r.Close(r.now, p.Session)
		r.wait(time.Duration(random.IntN(300)) * time.Millisecond)
		if random.IntN(100) == 0 {
			r.SetCells(r.now, []Cell{{ID: "a"}, {ID: "b", Labels: p.Labels[:random.IntN(2)]}})
		}
		if random.IntN(3) > 0 {
			continue
		}

		pools = r.Roster("a", confirmed).Apply(pools)
		if random.IntN(2) == 0 {
			confirmed = r.RosterVersion()
		}
		if got, want := entries(pools), entries(r.Roster("a", 0).Pools); !slices.Equal(got, want) {
			t.Fatalf("step %d: the cell has %v, want %v", step, got, want)
		}
	}
}

func entries(pools []sharing.Pool) (list []string) {
	for _, p := range pools {
		for _, w := range p.Workers {
			list = append(list, fmt.Sprint(p.ID, w))
		}
	}
	slices.Sort(list)
	return list
}

func TestDepartureReachesTheCellsWithLeases(t *testing.T) {
	r := newRig(t, "a", "b")
	r.open(pollOf("w", 1, 8))

	last := pollOf("w", 2, 8)
	last.Leaving, last.Leases = true, map[cell.ID]int64{"b": 5}
	if turn := r.only(r.open(last)); turn.Cell != "b" || turn.Slots != 8 {
		t.Errorf("cell %s hears of %d slots, want b and 8", turn.Cell, turn.Slots)
	}
}
