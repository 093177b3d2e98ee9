package statusservice

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file observes which jobs are late now, and asks the scheduler what they are waiting for.

// obstacleWork is the cost of finding a lane's obstacle, charged to surveyPiece.
const obstacleWork = 8

// observeBacklog ranks a lane among the largest backlogs, and adds its late jobs to their obstacle.
func (sv *survey) observeBacklog(v replica.View, l *engine.Lane) {
	m := v.Measures()
	if m == nil || sv.only != "" || l.Count(engine.Ready) == 0 {
		return
	}

	standing, _ := m.Standing(l.ID)
	since, inIncident := m.Breach(l.ID)
	if standing.Ready > 0 {
		sv.keepBacklog(&standing, inIncident)
	}
	if standing.Overdue == 0 {
		return
	}

	for _, o := range v.Leader.Query().Obstacles(sv.now, sv.coverage, &standing) {
		sv.work += obstacleWork
		s := sv.subject(l.ID.Tenant)
		s.Class, s.Count = wire.Class(l.ID.Class), o.Jobs
		firstLate := sv.now.Add(standing.Objective.Within - o.Waited)
		p := sv.warn(problem.LateJobs, "", min(cmp.Or(since, firstLate), firstLate), s)
		if !inIncident {
			p.Severity = problem.Note
		}

		sv.addObstacle(v, p, &o)
		p.Obstacle.LateJobs, p.Obstacle.WaitLongest = o.Jobs, wire.Duration(o.Waited)

		// A flood gets its own line, or its figures would hide those of the tenants that it delays.
		p.Name = fmt.Sprint(p.Obstacle.Reason, "/", p.Name, "/", inIncident)
		sv.observed.Add(p)
	}
}

// addObstacle describes an obstacle in a lane's observation. It sets the observation's name if the
// obstacle is one that all tenants share.
func (sv *survey) addObstacle(v replica.View, p *pb.Problem, o *leader.Obstacle) {
	m, s := &pb.Obstacle{Reason: o.Reason.String()}, problem.Subject(p)
	p.Obstacle = m
	if o.Job == nil {
		m.Reason = problem.SlotsReason
		return
	}
	s.JobId, s.Operation = o.Job.ID.String(), string(o.Job.Spec.Operation)

	switch forSlot := o.Reason.Row().Slots; {
	case forSlot && o.OwnWorkers:
		m.Reason = problem.OwnWorkersReason
	case forSlot:
		sv.addSlots(v, m, o)
		p.Name = m.Name
	case o.Reason == cause.Budget:
		m.Name, m.Used, m.Limit = string(o.Budget.ID), o.Value, o.Bound
		p.Name, s.Detail = m.Name, o.Budget.Limit.String()
		if large := v.State.Job(o.Budget.KeptFor); large != nil {
			m.KeptFor = sv.subject(large.Lane.ID.Tenant)
			m.KeptFor.JobId, m.KeptFor.Count = large.ID.String(), o.Budget.KeptUnits
		}
	case o.Reason == cause.ConcurrencyKey:
		m.Name = o.Key
	case o.Reason == cause.Paused:
		pause, _ := o.Job.Lane.Tenant.Policy.Pauses.Of(o.Job.Lane.ID.Class, o.Job.Spec.Operation)
		m.Name, p.Command = string(pause.Operation), leader.ResumeCommand(o.Job.Lane.ID.Tenant, pause)
		s.Detail, m.OnHold = pauseText(o.Job.Lane.ID.Tenant, pause), pause.Hold
		if pause.AllTenants {
			m.Reason, p.Name = cause.OperationPaused.String(), m.Name
		}
	case o.Reason == cause.NoWorker, o.Reason == cause.Throttled, o.Reason == cause.Probation,
		o.Reason.LimitsOperation():
		m.Name, p.Name = s.Operation, s.Operation
	}
}

// pauseText says when a pause began. Only the audit log records who set it.
func pauseText(tenant cell.TenantID, p tenancy.Pause) string {
	whose, began := string(tenant), p.Since.Time().UTC().Format("2 January at 15:04:05")
	if p.Hold {
		return fmt.Sprintf("The hold of %s began on %s.", whose, began)
	}

	if p.AllTenants {
		whose = string(p.Operation)
	}
	return fmt.Sprintf("The pause of %s began on %s; fairlead audit list shows who set it.",
		whose, began)
}

// operationSlots is a result of [leader.Query.OperationSlots].
type operationSlots struct {
	used, all  int64
	restricted bool
}

// addSlots describes a wait for a slot. It names the operation if some workers cannot run it, because
// their idle slots then do not help.
func (sv *survey) addSlots(v replica.View, m *pb.Obstacle, o *leader.Obstacle) {
	operation := o.Job.Spec.Operation
	slots, known := sv.slots[operation]
	if !known {
		sv.work += obstacleWork
		slots.used, slots.all, slots.restricted = v.Leader.Query().OperationSlots(sv.now, operation)
		sv.slots[operation] = slots
	}

	// The scheduler counts on silent workers until their leases expire.
	if slots.restricted && slots.all == 0 {
		m.Reason, m.Name = cause.NoWorker.String(), string(operation)
		return
	}

	m.Reason, m.Held = problem.SlotsReason, o.Reason == cause.Kept || o.Reason == cause.HeldBack
	if slots.restricted && slots.all > 0 {
		m.Name, m.Used, m.Limit = string(operation), slots.used, slots.all
	}
}

// keepBacklog keeps the lanes of incidents with the most waiting jobs, and as many others. Either kind
// would otherwise crowd out the other.
func (sv *survey) keepBacklog(s *measure.Standing, inIncident bool) {
	largest := &sv.backlogs
	if inIncident {
		largest = &sv.affected
	}

	at, _ := slices.BinarySearchFunc(*largest, s.Ready, func(p measure.Party, ready int64) int {
		return cmp.Compare(ready, p.Ready)
	})
	if at < measure.PartiesMax {
		kept := (*largest)[:min(len(*largest), measure.PartiesMax-1)]
		*largest = slices.Insert(kept, at, measure.Party{Standing: *s})
	}
}
