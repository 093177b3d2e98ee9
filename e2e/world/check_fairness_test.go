package world

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// passedOverMax is how many jobs of other tenants may start in a row while an idle tenant has a
	// runnable job. Counting starts instead of time keeps the limit valid during faults.
	passedOverMax = 40
	// floodJobs is above that limit, so serving jobs in order of arrival would break it.
	floodJobs = 60
	// jobTimeMin is the run time of the shortest jobs.
	jobTimeMin = 50 * time.Millisecond
)

// flood submits many jobs for one tenant, and then one for every tenant.
func flood(s *step) {
	job := &pb.JobSpec{Operation: plainOperation, Class: s.class()}
	s.history.addf(s.name, "%s floods its cell", s.tenant)
	s.quietly().try(&pb.SubmitBatchRequest{Jobs: slices.Repeat([]*pb.JobSpec{job}, floodJobs)})
	for _, id := range tenantIDs {
		s.forTenant(id).try(&pb.SubmitRequest{Job: job})
	}
}

// share identifies a class of an organization, or of a tenant without one.
type share struct {
	owner string
	class cell.Class
}

func shareOf(l *engine.Lane) share {
	return share{cmp.Or(string(l.Tenant.Policy.Organization), string(l.ID.Tenant)), l.ID.Class}
}

// countSlotTime adds the time of a cell's running jobs since its previous entry.
func (m *model) countSlotTime(s *engine.State, now cell.Instant) {
	elapsed := max(0, now.Sub(s.Time()))
	for i := range s.LaneCount() {
		if l := s.LaneAt(i); l.Mode == cell.ModeOpen {
			m.slotTime[shareOf(l)] += time.Duration(l.Count(engine.Leased)) * elapsed
		}
	}
}

// checkFairness counts a grant against the lanes of its class that could have used the slot. The
// model's lock is held.
func (m *model) checkFairness(in cell.ID, granted *engine.Job) {
	s := m.cells[in]
	for i := range s.LaneCount() {
		l := s.LaneAt(i)
		if l.Mode != cell.ModeOpen || l.ID.Class != granted.Lane.ID.Class {
			continue
		}
		ours := &m.tenants[l.ID.Tenant].lanes[l.ID.Class.Index()]
		if !m.isBelowShare(s, l) || !hasRunnableJob(l) {
			ours.passedOver = 0
		} else if granted.Spec.Operation == plainOperation {
			ours.passedOver++
		}
		// Fairness is measured in slot time, so other tenants may first match this lane's usage.
		owed := int(m.slotTime[shareOf(l)] / jobTimeMin)
		if ours.passedOver > passedOverMax+owed {
			m.fail("a tenant below its share is served",
				"%s started %d jobs of other tenants while %v waited", in, ours.passedOver, l.ID)
		}
	}
}

// isBelowShare reports whether the lane's tenant runs nothing, and no setting holds it back.
func (m *model) isBelowShare(s *engine.State, l *engine.Lane) bool {
	for _, class := range cell.Classes() {
		own := s.Lane(cell.Lane{Tenant: l.ID.Tenant, Class: class})
		if own != nil && own.Count(engine.Leased) > 0 {
			return false
		}
	}
	p := l.Tenant.Policy
	return p.Pauses == "" && (p.Organization == "" || !m.has(organizationLimits))
}

// hasRunnableJob reports whether a job of the lane needs nothing but a slot.
func hasRunnableJob(l *engine.Lane) (found bool) {
	l.List(0, func(j *engine.Job) bool {
		found = j.State == engine.Ready && j.Spec.Operation == plainOperation &&
			len(j.Spec.Keys) == 0 && !j.Spec.Sidelined
		return !found
	})
	return found
}
