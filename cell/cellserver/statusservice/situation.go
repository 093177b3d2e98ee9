package statusservice

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/change"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/sched"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// bystandersMax limits the lanes listed in an incident that merely hold slots.
	bystandersMax = 4
	// recordedCausesMax limits the lanes whose causes a scene has. The others have fewer late jobs.
	recordedCausesMax = 1000
)

// Short names for the API's roles.
const (
	noRole       = pb.PartyRole_PARTY_ROLE_UNSPECIFIED
	affectedRole = pb.PartyRole_PARTY_ROLE_HARMED
	selfDelayed  = pb.PartyRole_PARTY_ROLE_OWN_DOING
)

// Situation serves SituationService.
type Situation struct{ service *Service }

// Situation returns the handler of SituationService.
func (s *Service) Situation() Situation { return Situation{service: s} }

// GetSituation returns the cell's problems, and the incidents that the last sampling round found.
func (h Situation) GetSituation(
	ctx context.Context, req *pb.GetSituationRequest,
) (*pb.GetSituationResponse, error) {
	s := h.service
	var seen measure.Situation
	var sum measure.Summary
	var sessions []leader.SessionInfo
	var held sched.SlotsBySet
	var events []*pb.WorkerEvent
	var changes *change.Report
	err := s.Measures().view(ctx, func(v replica.View) error {
		if m := v.Measures(); m != nil {
			seen, sum, changes = m.Situation(), m.Summary(), m.Changes()
		}
		if v.Leader != nil {
			sessions, held = v.Leader.Query().Sessions(), v.Leader.Query().HeldBySet()
			events = s.roster.events(s.replica.Now(), v.Leader)
			sum.Slots = v.Leader.Query().OwnSlots(s.replica.Now()) // the overview adds up the cells
		}
		return nil
	})
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	workers := countWorkers(sessions)
	interactive, batch := &sum.Classes[0], &sum.Classes[1]
	resp := &pb.GetSituationResponse{Cell: &pb.CellOverview{
		Cell: s.cfg.Cell, State: pb.VerdictState_VERDICT_STATE_KEPT, Slots: sum.Slots,
		UsedInteractive: interactive.SlotsUsed, UsedBatch: batch.SlotsUsed,
		Waiting: interactive.Ready + batch.Ready, Tenants: sum.Tenants,
		Condition: sum.Condition.String(), KnownSince: wire.Time(sum.Since),
		Workers: workers.count, WorkersShared: int64(len(workers.shared)),
		SlotsConnected: workers.slots,
	}}
	workers.fit(resp.Cell)
	resp.SharedSlots, resp.SilentSessions = workers.shared, workers.silentShared
	resp.WorkerEvents = events
	resp.Changes = changesTo(changes, s.cfg.Cell)
	resp.Census = problem.CensusTo(seen.Census, s.cfg.Cell)
	surveyed := s.survey(ctx)
	if surveyed != nil {
		resp.WorkerKinds = describeKinds(workers.kinds, &held, surveyed.ready)
	}

	if req.GetList() == nil {
		resp.Health = s.cellHealth(surveyed)
	} else if resp.Health, err = s.listPart(surveyed, req.GetList()); err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	if req.GetTenants() != nil {
		resp.Tenants, err = s.tenantsPart(ctx, req, surveyed)
		if err != nil {
			return nil, s.server.Fail(ctx, err)
		}
	}

	if sum.Since == 0 {
		resp.Cell.State, resp.Cell.Problem = pb.VerdictState_VERDICT_STATE_UNKNOWN, errMeasuresOff.Error()
	}
	if overload := s.overloadStatus(); overload.GetLevel() > 0 {
		resp.Cell.Overload = overload.GetMessage()
	}

	h.addParties(resp, &seen, surveyed)
	return resp, nil
}

// addParties adds the incidents and the lists of lanes to a response.
func (h Situation) addParties(
	resp *pb.GetSituationResponse, seen *measure.Situation, surveyed *surveyResult,
) {
	var ongoing []*pb.Party // a past incident does not show current problems
	for _, inc := range seen.Incidents {
		m := h.incidentTo(&inc)
		resp.Incidents = append(resp.Incidents, m)
		if !inc.Over {
			resp.Cell.State = pb.VerdictState_VERDICT_STATE_LATE
			resp.Cell.Harmed += inc.LanesNow
			ongoing = append(ongoing, m.GetParties()...)
		}
	}

	resp.Nearest = h.partiesTo(seen.Nearest, noRole)
	resp.OwnDoing = h.partiesTo(seen.OwnDoing, selfDelayed)
	resp.Floods = h.partiesTo(seen.Floods, selfDelayed)
	if surveyed != nil {
		for _, p := range surveyed.observations {
			resp.Observations = append(resp.Observations, proto.CloneOf(p))
		}
		resp.Backlogs = append(
			h.partiesTo(surveyed.affected, affectedRole), h.partiesTo(surveyed.backlogs, noRole)...)
	}

	for _, p := range slices.Concat(ongoing, resp.Nearest, resp.OwnDoing, resp.Floods, resp.Backlogs) {
		p.Problem = surveyed.problemOf(p.GetTenant())
	}
}

func (h Situation) partiesTo(parties []measure.Party, role pb.PartyRole) []*pb.Party {
	return wire.Each(parties, func(p measure.Party) *pb.Party { return h.partyTo(&p, role) })
}

func (h Situation) incidentTo(inc *measure.Incident) *pb.Incident {
	m := &pb.Incident{
		Cell:          h.service.cfg.Cell,
		Class:         wire.Class(inc.Class),
		StartTime:     wire.Time(inc.From),
		LastTime:      wire.Time(inc.To),
		OnsetTime:     wire.Time(inc.Onset),
		Slots:         inc.Slots,
		TenantsHarmed: inc.Lanes,
		LateJobs:      inc.Late,
		Cause:         inc.Cause.Category().String(),
		Delay:         problem.DelayTo(inc.Account, true),
		Neighbour:     string(inc.Neighbour),
		NeighbourCell: string(inc.NeighbourCell),
	}
	if inc.Over {
		m.EndTime = wire.Time(inc.To)
	}

	var causes, affected, others []*pb.Party
	listed := map[cell.Lane]bool{}
	for _, p := range inc.Affected {
		listed[p.Lane] = true
		affected = append(affected, h.partyTo(&p, affectedRole))
	}

	for _, p := range inc.Holders {
		switch {
		case listed[p.Lane]:
		case p.Lane.Tenant == inc.Neighbour:
			causes = append(causes, h.partyTo(&p, pb.PartyRole_PARTY_ROLE_CAUSE))
		case p.Now.Broken && p.Now.Cause.Own():
			others = append(others, h.partyTo(&p, selfDelayed))
		case !p.Now.Broken:
			others = append(others, h.partyTo(&p, noRole))
		}
	}

	m.Parties = slices.Concat(causes, affected, others[:min(len(others), bystandersMax)])
	return m
}

func (h Situation) partyTo(p *measure.Party, role pb.PartyRole) *pb.Party {
	m := &pb.Party{
		Tenant: string(p.Lane.Tenant), Class: wire.Class(p.Lane.Class), Cell: h.service.cfg.Cell,
		Role: role, SlotsHeld: p.Slots, SlotsShare: p.Entitled, Waiting: p.Ready,
		WaitNow: wire.Duration(p.Oldest), WaitLongest: wire.Duration(p.Longest),
		Promised: wire.Duration(p.Objective.Within), LateJobs: p.Now.Late,
		Jobs: p.Now.OnTime + p.Now.Late, Run: wire.Duration(p.Run), Unoffered: string(p.Unoffered),
		Overdue: p.Overdue,
	}
	if p.Now.Late > 0 {
		m.Delay = problem.DelayTo(p.Account(), true)
		m.Cause = m.Delay.GetCause()
	}
	return m
}

// ReadScene returns the cell's policies, workers, backlogs and running jobs.
func (h Situation) ReadScene(
	ctx context.Context, req *pb.ReadSceneRequest,
) (*pb.ReadSceneResponse, error) {
	s := h.service
	var of *measure.Cell
	var seen measure.Situation
	var reader *leader.SceneReader
	began, err := wire.ParseTime("incident_time", req.GetIncidentTime())
	if err == nil {
		err = s.Measures().read(ctx, func(v replica.View, m *measure.Cell) {
			of, seen, reader = m, m.Situation(), v.Leader.Query().ReadScene(s.replica.Now())
		})
	}
	if err == nil {
		err = s.stepMeasures(ctx, of, reader.Step)
	}
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	for _, inc := range seen.Incidents {
		if inc.From == began {
			for _, p := range inc.Policies {
				// The scene knows no other organization.
				p.Organization = reader.Scene.Policy(p.Tenant).Organization
				reader.Scene.SetPolicy(p)
			}
		}
	}

	data, err := reader.Scene.Encode()
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	late, err := s.recordedCauses(ctx, req)
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}
	return &pb.ReadSceneResponse{Scene: data, Late: late}, nil
}

// recordedCauses returns the causes that the SLO reports give for the hours of a period.
func (s *Service) recordedCauses(
	ctx context.Context, req *pb.ReadSceneRequest,
) (late []*pb.Party, _ error) {
	from, fromErr := wire.ParseTime("from", req.GetFrom())
	to, toErr := wire.ParseTime("to", req.GetTo())
	if err := cmp.Or(fromErr, toErr); err != nil || to == 0 || !s.cfg.Recorder.KeepsSums() {
		return nil, err
	}
	if _, err := s.replica.RecordUpToNow(); err != nil {
		return nil, err
	}

	causes, err := s.cfg.Recorder.Causes(ctx, from, to)
	for _, c := range causes[:min(len(causes), recordedCausesMax)] {
		late = append(late, &pb.Party{
			Tenant: string(c.Lane.Tenant), Class: wire.Class(c.Lane.Class),
			Delay: problem.DelayTo(cause.Account{Diagnosis: c.Diagnosis}, true),
		})
	}
	return late, err
}
