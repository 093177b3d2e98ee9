package fleet_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement/fleet"
)

// rig is a fleet whose cells report a fixed demand.
type rig struct {
	*testing.T
	fleet   *fleet.Fleet
	now     cell.Instant
	cells   []fleet.Cell
	workers []*fleet.Worker
	started int
}

func newRig(t *testing.T, cells ...fleet.Cell) *rig {
	r := &rig{T: t, now: start, cells: cells, fleet: fleet.New(fleet.DefaultConfig(), start)}
	r.fleet.Update(r.now, cells)
	return r
}

func active(id cell.ID, needed, backlog float64) fleet.Cell {
	return fleet.Cell{ID: id, Active: true, Usage: usage(needed, backlog)}
}

// usage describes ten tenants with a steady load, and one with a backlog.
func usage(needed, backlog float64) *fleet.Usage {
	steady := fleet.Work{Operation: "email", Class: cell.ClassBatch, Ready: backlog > 0}
	flood := steady
	steady.Needed, steady.Shared, steady.Weight = needed, needed, 10
	flood.Backlog, flood.Shared, flood.Weight = backlog, backlog, 1
	return &fleet.Usage{Work: []fleet.Work{steady, flood}, Slots: math.Inf(1), BatchShare: 0.4}
}

func (r *rig) add(n int, w fleet.Worker) {
	w.Slots = workerSlots
	if w.Operations == nil {
		w.Offer = offer
	}
	for range n {
		r.started++
		w.Session = fmt.Sprint("worker-", r.started)
		r.workers = append(r.workers, new(w))
		r.assign(r.workers[len(r.workers)-1])
	}
}

func (r *rig) assign(w *fleet.Worker) {
	a, err := r.fleet.Assign(r.now, *w)
	if err != nil {
		r.Fatal(err)
	}
	w.Cell, w.Group = a.Cell, a.Group
}

func (r *rig) run(d time.Duration) {
	for end := r.now.Add(d); r.now < end; {
		r.now = r.now.Add(2 * time.Second)
		r.fleet.Update(r.now, r.cells)
		for _, w := range r.workers {
			r.assign(w)
		}
	}
}

type counts = map[cell.ID]int

func (r *rig) counts() counts {
	got := counts{}
	for _, w := range r.workers {
		got[w.Cell]++
	}
	return got
}

func (r *rig) want(want counts) {
	r.Helper()
	if got := r.counts(); !maps.Equal(got, want) {
		r.Fatalf("after %v the cells have %v workers, want %v", r.now.Sub(start), got, want)
	}
}

func TestNewLeaderWaitsBeforeMovingWorkers(t *testing.T) {
	r := newRig(t, active("a", 0, 500), active("b", 0, 0), fleet.Cell{ID: "spare"})
	r.add(5, fleet.Worker{Cell: "a", Busy: workerSlots})
	r.run(18 * time.Second)
	r.want(counts{"a": 5})
	r.run(2 * time.Second)
	r.want(counts{"a": 4, "b": 1})
}

func TestMigrationTargetGetsWorkersBeforeItHasDemand(t *testing.T) {
	target := active("b", 0, 0)
	target.Arriving = []fleet.Work{{Class: cell.ClassBatch, Short: 9}}
	r := newRig(t, active("a", 4, 500), target)
	r.add(10, fleet.Worker{})
	r.run(time.Minute)
	r.want(counts{"a": 6, "b": 4})
}

func TestLabels(t *testing.T) {
	eu := active("eu", 8, 0)
	eu.Labels = []string{"residency=eu"}
	r := newRig(t, eu)
	r.add(1, fleet.Worker{})
	r.add(1, fleet.Worker{Labels: []string{"residency=us"}})
	r.want(counts{"eu": 1, "": 1})

	r.cells = append(r.cells, active("other", 0, 0))
	r.run(2 * time.Second)
	r.want(counts{"other": 2})
	if got := r.fleet.Status().Cells["eu"].Capacity; got != 0 {
		t.Errorf("a cell that no worker may serve has the capacity %v", got)
	}
	r.add(1, fleet.Worker{Labels: []string{"residency=eu", "residency=us"}})
	r.want(counts{"eu": 1, "other": 2})
}

func TestPinnedWorkersReplaceFloatingOnes(t *testing.T) {
	pinned := active("a", 16, 0)
	pinned.Usage.Pinned = []fleet.Pinned{{Offer: offer, Slots: 16}}
	r := newRig(t, pinned, active("b", 16, 0))
	r.add(4, fleet.Worker{})
	r.run(time.Minute)
	r.want(counts{"b": 4})
}

func TestPoolsFollowTheirOwnOperations(t *testing.T) {
	video := active("b", 0, 500)
	video.Usage.Work[1].Operation = "video"
	r := newRig(t, active("a", 0, 500), video)
	r.add(6, fleet.Worker{})
	r.add(3, fleet.Worker{
		Operations: []cell.Operation{"video"}, Classes: offer.Classes,
	})
	r.run(time.Minute)
	r.want(counts{"a": 5 + 1, "b": 1 + 2})
}

func TestFewBusyWorkersMovePerMinute(t *testing.T) {
	r := newRig(t, active("a", 0, 500), active("b", 0, 500))
	r.add(39, fleet.Worker{Cell: "a", Busy: workerSlots})
	r.add(1, fleet.Worker{Cell: "b", Busy: workerSlots})
	r.run(time.Minute)
	r.want(counts{"a": 35, "b": 5})
}

func TestOneWorkerRotatesAmongCellsWithReadyJobs(t *testing.T) {
	r := newRig(t, active("a", 0, 9), active("b", 0, 0), active("c", 0, 9), active("d", 0, 9))
	r.add(1, fleet.Worker{})
	turns := counts{}
	for range 9 {
		turns[r.workers[0].Cell]++
		r.run(20 * time.Second)
	}
	if want := (counts{"a": 3, "c": 3, "d": 3}); !maps.Equal(turns, want) {
		t.Errorf("turns = %v, want %v", turns, want)
	}
}

func TestEveryShuffleShardGetsAWorker(t *testing.T) {
	sharded := active("b", 0, 0)
	sharded.Groups, sharded.Hand = 4, 2
	r := newRig(t, active("a", 0, 500), sharded)
	r.add(8, fleet.Worker{Cell: "a", Group: 7})
	r.run(time.Minute)
	groups := map[cell.WorkerGroup]int{}
	for _, w := range r.workers {
		groups[w.Group]++
	}
	if len(groups) != 4 || groups[0] != 5 {
		t.Errorf("workers by group = %v, want 5 without one and 3 in different groups", groups)
	}
}

func TestUnresponsiveCellKeepsOnlyBusyWorkers(t *testing.T) {
	r := newRig(t, active("a", 0, 500), fleet.Cell{ID: "b", Active: true})
	r.add(1, fleet.Worker{Cell: "a"})
	r.add(2, fleet.Worker{Cell: "b", Busy: workerSlots})
	r.add(7, fleet.Worker{Cell: "b"})
	r.cells[1].Usage = active("b", 40, 0).Usage
	r.run(time.Minute)
	r.cells[1].Usage = nil
	r.run(2 * time.Minute)
	if got := r.counts()["b"]; got < 2 || got > 3 { // the average of its need is still falling
		t.Errorf("the cell has %d workers, want its 2 busy ones and at most 1 more", got)
	}
}

func TestWantedSlots(t *testing.T) {
	misspelled := active("c", 100, 0)
	misspelled.Usage.Work[0].Operation = "e-mail"
	r := newRig(t, active("a", 9, 0), active("b", 1, 99), misspelled)
	r.add(12, fleet.Worker{})
	r.run(time.Minute)
	if st := r.fleet.Status(); st.Wanted != 48 || st.WantedWithBacklog != 16+102+4 {
		t.Errorf("wanted %v and with the backlog %v, want 48 and 122",
			st.Wanted, st.WantedWithBacklog)
	}

	// Without a backlog, an autoscaler must still leave the headroom and the unused reservation.
	r.cells[1] = active("b", 0, 0)
	r.cells[1].Usage.ReservedIdle = 7
	r.run(10 * time.Minute)
	if st := r.fleet.Status(); st.Wanted != 16+8+4 {
		t.Errorf("wanted %v, want 28", st.Wanted)
	}

	r.cells[0].Usage.Slowed = 4
	r.run(time.Minute)
	if st := r.fleet.Status(); st.Wanted != 28+4 {
		t.Errorf("wanted %v with a slowed worker, want 32", st.Wanted)
	}
}

func TestWorkerLimit(t *testing.T) {
	cfg := fleet.DefaultConfig()
	cfg.WorkersMax = 1
	f := fleet.New(cfg, start)
	assign := func(session string) error {
		_, err := f.Assign(start, fleet.Worker{Offer: offer, Session: session, Slots: 1})
		return err
	}
	if err := assign("a"); err != nil {
		t.Fatal(err)
	}
	if _, ok := errors.AsType[*cell.LimitError](assign("b")); !ok {
		t.Fatal("a worker beyond the limit was accepted")
	}
	f.Leave("a")
	if err := assign("b"); err != nil {
		t.Fatal(err)
	}
}

func TestProtectedSlotsAreTakenAtOnce(t *testing.T) {
	r := newRig(t, active("a", 0, 500), active("b", 0, 0))
	r.add(20, fleet.Worker{Busy: workerSlots})
	r.run(3 * time.Minute)
	r.want(counts{"a": 19, "b": 1})
	r.cells[1].Usage.ReservedIdle = 60
	r.run(2 * time.Second)
	r.want(counts{"a": 10, "b": 10}) // unused reservations hold at most half
}

func TestWorkersFollowASwitchAtOnce(t *testing.T) {
	r := newRig(t, active("a", 1, 500), active("b", 0, 0))
	r.add(20, fleet.Worker{Busy: workerSlots})
	r.run(3 * time.Minute)
	r.cells = []fleet.Cell{active("a", 1, 0), active("b", 0, 500)}
	r.cells[0].Lost, r.cells[1].Gained = true, true
	r.run(2 * time.Second)
	r.want(counts{"a": 1, "b": 19})
}

func TestWorkerWithTheFreeSlotsStays(t *testing.T) {
	r := newRig(t, active("a", 2, 500), active("b", 0, 500))
	r.add(1, fleet.Worker{Cell: "a", Busy: 1})
	r.add(10, fleet.Worker{Cell: "a", Busy: workerSlots})
	r.add(1, fleet.Worker{Cell: "b", Busy: workerSlots})
	r.run(3 * time.Minute)
	if r.workers[0].Cell != "a" || r.counts()["b"] < 5 {
		t.Errorf("the worker with the headroom is in %s, and the cells have %v",
			r.workers[0].Cell, r.counts())
	}
}

func TestBriefJobsNeedLessHeadroom(t *testing.T) {
	for instant, want := range map[float64]int{0: 6, 16: 5} {
		r := newRig(t, active("a", 0, 500), active("b", 16, 0))
		r.cells[1].Usage.Work[0].Instant = instant
		r.add(12, fleet.Worker{Cell: "b"})
		r.run(3 * time.Minute)
		r.want(counts{"a": 12 - want, "b": want})
	}
}

func TestOrganizationInTwoCellsHasOneShare(t *testing.T) {
	r := newRig(t, active("a", 0, 500), active("b", 0, 500), active("c", 0, 500))
	for _, c := range r.cells[:2] {
		c.Usage.Work[1].Organization, c.Usage.Work[1].OrganizationWeight = "group", 1
	}
	r.add(12, fleet.Worker{})
	r.run(time.Minute)
	r.want(counts{"a": 3, "b": 3, "c": 6})
}

// The jobs of a lane that has left still occupy most of the source's workers.
func TestSourceKeepsItsUsableSlots(t *testing.T) {
	r := newRig(t, active("a", 4, 500), active("b", 0, 0))
	r.add(6, fleet.Worker{Cell: "a", Busy: 3})
	r.add(5, fleet.Worker{Cell: "a", Busy: workerSlots})
	r.add(1, fleet.Worker{Cell: "b"})
	r.run(time.Minute)
	r.cells = []fleet.Cell{active("a", 4, 0), active("b", 0, 500)}
	r.cells[0].Lost, r.cells[1].Gained, r.cells[0].Usage.Slots = true, true, 10
	r.run(2 * time.Second)
	r.want(counts{"a": 6, "b": 6})
}
