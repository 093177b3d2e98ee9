package auction

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sharing"
)

const longest = len(sharing.Bid{}.Jobs) - 1

var offer = Offer{Operations: []cell.Operation{"export"}, Classes: [2]bool{true, true}}

// rig is a board whose cells have each sent an empty status.
type rig struct {
	*Board
	t       testing.TB
	now     cell.Instant
	version uint64
}

func newRig(t testing.TB, ids ...cell.ID) *rig {
	r := &rig{Board: New(), t: t, now: cell.Instant(time.Hour)}
	var cells []Cell
	for _, id := range ids {
		cells = append(cells, Cell{ID: id})
	}
	r.SetCells(r.now, cells)
	for _, id := range ids {
		r.show(id, r.status())
	}
	return r
}

func (r *rig) status(bids ...sharing.Bid) *sharing.Status {
	r.version++
	return &sharing.Status{
		Leader: 1, Version: r.version, HasTenants: true, BatchShare: 0.4,
		StartWithin: time.Second, KeepFor: time.Minute,
		Uses: []sharing.Use{{Pool: offer.ID(), Slots: 48}}, Bids: bids,
	}
}

func (r *rig) show(id cell.ID, status *sharing.Status) { r.Observe(r.now, id, status) }

func (r *rig) wait(d time.Duration) {
	r.now = r.now.Add(d)
	r.Tick(r.now)
}

func bidOf(priority sharing.Priority, length int, jobs int64, weight float64) sharing.Bid {
	b := sharing.Bid{
		Pool: offer.ID(), Class: cell.ClassBatch, Priority: priority,
		Weights: []sharing.Weight{{OfTenants: weight}},
	}
	b.Jobs[length] = jobs
	return b
}

func backlog(weight float64) sharing.Bid { return bidOf(sharing.Shared, longest, 1000, weight) }

func oneJob() sharing.Bid { return bidOf(sharing.Ahead, 0, 1, 1) }

func pollOf(session string, sequence, slots int64) *Poll {
	return &Poll{
		Offer: offer, Session: session, Sequence: sequence, Slots: slots, JobsMax: slots,
		Wait: time.Minute,
	}
}

func (r *rig) open(p *Poll) []*Turn {
	r.t.Helper()
	if current, err := r.Open(r.now, p); !current {
		r.t.Fatalf("the poll was not accepted: %v", err)
	}
	return r.Next(r.now)
}

// grant has a cell fill a turn and withdraw its bids.
func (r *rig) grant(t *Turn) { r.Finish(r.now, t, Result{Granted: t.Jobs, Status: r.status()}) }

func (r *rig) only(turns []*Turn) *Turn {
	r.t.Helper()
	if len(turns) != 1 {
		r.t.Fatalf("got the turns %v, want one", jobsByCell(turns))
	}
	return turns[0]
}

func jobsByCell(turns []*Turn) map[cell.ID]int64 {
	jobs := map[cell.ID]int64{}
	for _, t := range turns {
		jobs[t.Cell] += t.Jobs
	}
	return jobs
}
