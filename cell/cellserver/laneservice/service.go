package laneservice

import (
	"context"

	"golang.org/x/sync/semaphore"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Service holds the state that the package's handlers share.
type Service struct {
	server    *cellserver.Server
	replica   *replica.Replica
	schedules ScheduleChecker

	// The cell's lock guards health and charges.
	health  health
	charges charges

	digests *digestWorker
	tenants tenantIndex

	configureOrder configureOrder
}

// ScheduleChecker validates a schedule that is a tenant's first work.
type ScheduleChecker interface {
	CheckFirstSchedule(cellserver.Candidate, *pb.CreateScheduleRequest) (*pb.FirstWorkResponse, error)
}

// New returns the service. The caller must add its Hooks to the server's replica.
func New(server *cellserver.Server, schedules ScheduleChecker) *Service {
	return &Service{
		server: server, replica: server.Replica(),
		schedules: schedules, health: health{}, charges: charges{}, digests: newDigestWorker(),
		configureOrder: configureOrder{lock: semaphore.NewWeighted(1)},
	}
}

// Hooks returns the hooks that the service needs on its replica.
func (s *Service) Hooks() replica.Hooks {
	return replica.Hooks{
		BeforeLead: s.beforeLead, Review: s.review, Run: s.runDigestWorker,
		Applied: s.applied, Erased: s.digests.forget, Restoring: s.restoring,
	}
}

func (s *Service) beforeLead(context.Context) error {
	s.replica.Update(func(replica.View) { s.charges = charges{} })
	return nil
}

func (s *Service) review(t *engine.Tenant) {
	for _, c := range cell.Classes() {
		l := t.Lane(c)
		s.charges.begin(l)
		if needsDigest(l) {
			s.digests.want(l.ID)
		}
	}
}

func (s *Service) applied(v replica.View, a *replica.Applied) {
	s.health.applied(v.State, a)
	for _, id := range a.Lanes {
		s.charges.begin(v.State.Lane(id))
		s.digests.want(id)
	}
}

func (s *Service) restoring(state *engine.State) (install func()) {
	restored := healthOf(state)
	return func() {
		s.health = restored
		s.digests.forgetAll()
	}
}
