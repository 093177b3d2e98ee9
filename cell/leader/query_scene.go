package leader

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/scene"
	"github.com/fairlead/fairlead/cell/sched"
)

// scenePiece limits the tenants, workers and leases read in one step under the cell's lock.
const scenePiece = 64

// SceneReader describes the cell for a replay, piece by piece.
type SceneReader struct {
	Scene scene.Scene

	query         *Query
	sessions      []*session             // not yet read
	away          [sched.OffersMax]int64 // the slots that were left out so far
	tenants       int                    // number read
	organizations map[cell.OrganizationID]bool
}

// ReadScene begins to describe the cell. Call Step until it returns false.
func (q *Query) ReadScene(now cell.Instant) *SceneReader {
	r := &SceneReader{query: q, organizations: map[cell.OrganizationID]bool{}, Scene: scene.Scene{
		Time: now, Sched: q.core.cfg.Sched, ByUnit: q.core.cfg.Costing.ByUnit,
		Objectives: q.core.cfg.Measure.Objectives,
	}}
	_, shares := q.core.state.Budgets()
	for _, share := range shares {
		if share.Limit.Scope != cell.BudgetPerKey { // a replay does not tell a tenant's keys apart
			r.Scene.Budgets = append(r.Scene.Budgets, share)
		}
	}

	for _, s := range q.sessions.byID { // order-free: a replay sorts workers and jobs
		if s.offered && !s.private() && !s.gone(now) && !s.silent(now) {
			r.sessions = append(r.sessions, s)
		}
	}
	return r
}

// Step reads the next part and reports whether more remains.
func (r *SceneReader) Step() bool {
	for work := 0; work < scenePiece; work++ {
		switch {
		case len(r.sessions) > 0:
			work += len(r.sessions[0].leases)
			r.worker(r.sessions[0])
			r.sessions = r.sessions[1:]
		case r.tenants < r.query.core.state.TenantCount():
			r.tenant(r.query.core.state.TenantAt(r.tenants))
			r.tenants++
		default:
			return false
		}
	}
	return true
}

func (r *SceneReader) worker(s *session) {
	// A replay has only this cell's jobs, so it gets none of the slots that other cells hold.
	away := max(0, min(r.query.awayIn(1<<s.offer)-r.away[s.offer], s.freeLeases(false)))
	r.away[s.offer] += away
	r.Scene.AddWorkers(scene.Workers{
		Operations: slices.Clone(s.operations), Group: s.group, Classes: s.classes,
		Count: 1, Slots: s.slots - away, Away: away,
	})

	for _, le := range s.leases {
		if j := r.query.core.state.Job(le.job); j != nil && le.began != 0 {
			r.add(&r.Scene.Running, j.Lane.ID, j.Spec.Operation, 1, le.began)
		}
	}
}

func (r *SceneReader) tenant(t *engine.Tenant) {
	r.Scene.SetPolicy(t.Policy)
	parent := t.Policy.Organization
	if o := r.query.core.state.Organization(parent); o != nil && !r.organizations[parent] {
		r.organizations[parent] = true
		r.Scene.Organizations = append(r.Scene.Organizations, o.Policy)
	}

	for _, c := range cell.Classes() {
		lane := t.Lane(c)
		_, sidelined := lane.Sidelined()
		ready := lane.Count(engine.Ready) - sidelined
		if !ownsLeases(lane.Mode) || ready == 0 {
			continue
		}

		oldest, _ := r.query.frontWait(lane.ID)
		since, listed := r.Scene.Time.Add(-oldest.Parts.Total()), false
		for op, n := range r.query.core.sched.Query().Queues(lane.ID) {
			r.add(&r.Scene.Queues, lane.ID, op, n, since)
			listed = true
		}

		if !listed {
			r.add(&r.Scene.Queues, lane.ID, "", ready, since)
		}
	}
}

func (r *SceneReader) add(
	to *[]scene.Jobs, lane cell.Lane, op cell.Operation, n int64, since cell.Instant,
) {
	if len(*to) < scene.QueuesMax {
		*to = append(*to, scene.Jobs{
			Lane: lane, Operation: op, Count: n, Since: since,
			Estimate: r.query.core.sched.Query().Estimate(lane.Tenant, op).Mean,
		})
	}
}
