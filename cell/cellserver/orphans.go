package cellserver

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/proto/wire"
)

// orphanedLeasesMax limits orphanedLeases. The oldest are dropped, as all are on a restart. The
// gateway must then ask all cells for them; see flagUnknownJobs.
const orphanedLeasesMax = 20_000

// orphanedLeases maps the leased jobs that were wiped here to their lanes. This cell's workers may
// still be running them, and their reports must be redirected to the lane's new cell. The cell's
// lock guards it.
type orphanedLeases struct {
	of    map[cell.JobID]cell.Lane
	order []cell.JobID // a ring buffer once full, with the oldest at next
	next  int
}

func newOrphanedLeases() orphanedLeases { return orphanedLeases{of: map[cell.JobID]cell.Lane{}} }

func (l *orphanedLeases) add(id cell.JobID, lane cell.Lane) {
	if _, known := l.of[id]; known {
		return
	}
	l.of[id] = lane
	if len(l.order) < orphanedLeasesMax {
		l.order = append(l.order, id)
		return
	}
	delete(l.of, l.order[l.next])
	l.order[l.next] = id
	l.next = (l.next + 1) % orphanedLeasesMax
}

// leasesToWipe returns the leased jobs that an entry's wipes are about to remove.
func leasesToWipe(v replica.View, entry *engine.Entry) []*engine.Job {
	var leased []*engine.Job
	for _, f := range entry.Facts {
		w, ok := f.(*engine.WipeFact)
		if !ok {
			continue
		}

		l := v.State.Lane(w.Lane)
		if l == nil || l.Mode != cell.ModeTombstone || l.Erased() {
			continue // staged jobs were never leased here
		}

		for j, n := l.After(0), 0; j != nil && n < w.Max; j, n = l.After(j.Seq), n+1 {
			if j.State == engine.Leased {
				leased = append(leased, j)
			}
		}
	}
	return leased
}

// addOrphans records those of the jobs that are no longer here.
func (s *Server) addOrphans(v replica.View, leased []*engine.Job) {
	for _, j := range leased {
		if v.State.Job(j.ID) == nil {
			s.orphans.add(j.ID, j.Lane.ID)
		}
	}
}

// orphanError returns the lane's error if a worker names an orphaned lease, and otherwise nil.
func (s *Server) orphanError(v replica.View, worker cell.TenantID, id cell.JobID) error {
	lane, ok := s.orphans.of[id]
	if !ok || v.State.Job(id) != nil || (worker != "" && worker != lane.Tenant) {
		return nil
	}
	if l := v.State.Lane(lane); l != nil && !l.Erased() {
		return CheckReadable(l, 0)
	}
	return nil
}

// unknownJobError returns the error for an outcome of an unknown job: the lane's error for an
// orphaned lease, and otherwise unknown.
func (h Workers) unknownJobError(unknown error, worker cell.TenantID, id cell.JobID) error {
	s := h.server
	return replica.Query(s.replica, func(v replica.View) error {
		return cmp.Or(s.orphanError(v, worker, id), unknown)
	})
}

// keepOrphanedLeases keeps orphaned leases running, which the leader would tell the worker to stop
// because it does not know them.
func (h Workers) keepOrphanedLeases(r *leader.Report) {
	s := h.server
	if len(r.Cancels) == 0 {
		return // avoid waiting for the lock, which the next entry holds by now
	}

	s.replica.View(func(v replica.View) {
		r.Cancels = slices.DeleteFunc(r.Cancels, func(ref leader.LeaseRef) bool {
			if s.orphanError(v, r.Session.Tenant, ref.JobID) == nil {
				return false
			}
			r.Elsewhere = append(r.Elsewhere, ref)
			return true
		})
	})
}

// flagUnknownJobs tells the gateway if a platform worker names a job that is unknown here. Its
// lease may have been granted before a restart, or by an earlier cell of this name, and have moved.
func (h Workers) flagUnknownJobs(ctx context.Context, r *leader.Report, results []engine.Result) {
	if r.Session.Tenant != "" {
		return // the routes lead a tenant's own worker to its jobs
	}

	unknown := slices.ContainsFunc(results, func(result engine.Result) bool {
		return errors.Is(result.Err, engine.ErrJobUnknown)
	})
	if !unknown && len(r.Cancels) > 0 {
		unknown = replica.Query(h.server.replica, func(v replica.View) bool {
			return slices.ContainsFunc(r.Cancels, func(ref leader.LeaseRef) bool {
				return v.State.Job(ref.JobID) == nil
			})
		})
	}

	if !unknown {
		return
	}
	if info, ok := wire.CallInfoFrom(ctx); ok {
		info.ResponseHeader().Set(wire.HeaderJobUnknown, "1")
	}
}
