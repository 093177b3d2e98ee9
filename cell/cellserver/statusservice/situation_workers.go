package statusservice

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/health"
	"github.com/fairlead/fairlead/cell/leader"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// connectedWorkers sums up the workers that have neither exited nor fallen silent.
type connectedWorkers struct {
	count, slots int64
	shared       map[string]int64 // slots by session
	// stranded counts the jobs that silent workers had started.
	stranded     int64
	silentShared []string // sessions
	kinds        []workerKind
}

// fit leaves the silent workers out of a cell's figures. The statistics count them until their
// leases expire.
func (w *connectedWorkers) fit(c *pb.CellOverview) {
	if w.stranded > 0 {
		c.Slots = min(c.Slots, w.slots)
		problem.SetUsedSlots(c, max(0, problem.UsedSlots(c)-w.stranded))
	}
}

func countWorkers(sessions []leader.SessionInfo) connectedWorkers {
	workers := connectedWorkers{shared: map[string]int64{}}
	for _, session := range sessions {
		tenantsOwn := session.ID.Tenant != "" // it has none of the cell's slots
		silent := session.Silent || session.Unheard
		if silent && !tenantsOwn {
			workers.stranded += session.Running
			if session.Shared {
				workers.silentShared = append(workers.silentShared, session.ID.Name)
			}
		}
		if session.Gone || silent || session.Foreign {
			continue
		}

		workers.count++
		if tenantsOwn {
			continue
		}

		slots := session.Slots
		if session.Listed > 0 {
			slots = min(slots, session.Listed)
		}

		workers.slots += slots
		workers.addToKind(&session, slots)
		if session.Shared {
			workers.shared[session.ID.Name] = slots
		}
	}
	return workers
}

// roster follows the workers of the present leader. A follower sees none, so each term starts empty.
type roster struct {
	health.Roster

	term cell.Instant // when that leader took over
}

func (r *roster) observe(now cell.Instant, l *leader.Leader) {
	if began := l.Query().Began(); r.term != began {
		*r = roster{term: began}
	}

	r.Observe(now, func(yield func(health.Worker) bool) {
		for w := range l.Query().Present(now) {
			if !yield(health.Worker(w)) {
				return
			}
		}
	})
}

func (r *roster) events(now cell.Instant, l *leader.Leader) (all []*pb.WorkerEvent) {
	if r.term != l.Query().Began() {
		return nil
	}

	for _, e := range r.Events(now) {
		all = append(all, &pb.WorkerEvent{
			Session: e.Session, Worker: e.Name, Slots: e.Slots, Kind: kindID(e.Operations),
			Change: string(e.Change), Time: wire.Time(e.At), JoinTime: wire.Time(e.First),
		})
	}
	return all
}
