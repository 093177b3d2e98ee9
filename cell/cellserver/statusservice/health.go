package statusservice

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/shed"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// cellHealth returns the cell's problems other than late jobs. result is nil if there is no survey.
func (s *Service) cellHealth(result *surveyResult) *pb.Health {
	h := &pb.Health{}
	if result != nil {
		h = proto.CloneOf(result.health)
	}
	h.Problems = append(h.Problems, s.ownProblems(result)...)
	return h
}

// listPart returns the cell's part of a page of ListProblems. result is nil if there is no survey.
func (s *Service) listPart(result *surveyResult, req *pb.ListProblemsRequest) (*pb.Health, error) {
	size, err := admit.Page("page_size", req.GetPageSize())
	if err != nil {
		return nil, err
	}

	h, all := &pb.Health{}, s.ownProblems(result)
	if result != nil {
		all = append(all, result.objects...)
	} else {
		h.Omitted = 1 // a filter may hide the problem which says that the part is incomplete
	}

	for _, p := range problem.Select(all, req, size+1) {
		h.Problems = append(h.Problems, proto.CloneOf(p))
	}
	return h, nil
}

// ownProblems returns the problems of the cell itself, as opposed to those of its tenants.
func (s *Service) ownProblems(result *surveyResult) (all []*pb.Problem) {
	add := func(kind pb.ProblemKind, severity pb.Severity, detail string) {
		subject := &pb.ProblemSubject{Cell: s.cfg.Cell, Detail: detail}
		all = append(all, problem.Of(kind, severity, subject))
	}
	if result == nil {
		add(problem.NoData, problem.Warning, "its leader has not examined all tenants yet")
	} else if s.cfg.Leader.Measure.Off {
		add(problem.NoData, problem.Warning, errMeasuresOff.Error())
	}

	if s.cfg.StalledWrite != nil {
		all = append(all, problem.OfStalledWrite(s.cfg.Cell, s.cfg.StalledWrite())...)
	}

	disk, overload := s.diskStatus(), s.overloadStatus()
	if disk.GetFull() {
		add(problem.Overload, problem.Critical, fullDisksText(disk))
	} else if overload.GetLevel() > 0 && overload.GetMode() == string(shed.Enforce) {
		add(problem.Overload, problem.Critical, overload.GetMessage())
	}
	return slices.Concat(all, s.fullMinority(disk), s.damagedPayloads())
}

// Report is a cell's health and its counters, for metrics.
type Report struct {
	Health *pb.Health
	// Census is nil if the cell collects no statistics. It adds no problem to Health, because only the
	// sum of all cells shows whether most tenants are affected.
	Census *pb.TenantCensus
	// Inventory is nil until the leader has examined all tenants.
	Inventory *Inventory
	Totals    Totals
}

// Report returns the same problems as the overview shows for this cell, or nil on a follower.
func (s *Service) Report(ctx context.Context) *Report {
	if !s.replica.Term().Leading() {
		return nil
	}

	result, r := s.survey(ctx), &Report{}
	if result != nil {
		r.Inventory = &result.Inventory
	}

	late := &pb.Health{}
	s.replica.View(func(v replica.View) {
		r.Totals = s.recent.totals
		if m := v.Measures(); m != nil {
			seen := m.Situation()
			r.Census = problem.CensusTo(seen.Census, s.cfg.Cell)
			for _, incident := range seen.Incidents {
				if !incident.Over {
					late.Problems = append(late.Problems, problem.OfIncident(
						s.Situation().incidentTo(&incident), s.replica.Now().Sub(m.Coverage().Since)))
				}
			}
		}
	})
	r.Health = problem.Summarize(late, s.cellHealth(result))
	return r
}

// GetTenantHealth returns the health summary of the caller's tenant.
func (h Measures) GetTenantHealth(
	ctx context.Context, _ *pb.GetTenantHealthRequest,
) (*pb.GetTenantHealthResponse, error) {
	s := h.service
	id, err := s.server.CallerTenant(ctx)
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	sv := s.newSurvey(id)
	err = s.replica.Read(ctx, func() error {
		if err := replica.Query(s.replica, sv.ownLanes); err != nil {
			return err
		}
		return s.replica.Search(ctx, sv.step)
	})
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	return &pb.GetTenantHealthResponse{
		Tenant: string(id), Health: problem.SummarizeTenant(sv.found.All()),
	}, nil
}

// ownLanes reports a tenant's breached SLOs to that tenant, including those that it caused itself.
func (sv *survey) ownLanes(v replica.View) error {
	t, m := v.State.Tenant(sv.only), v.Measures()
	if t == nil {
		return engine.ErrTenantUnknown
	}

	unknown := ""
	for _, class := range cell.Classes() {
		switch l := t.Lane(class); {
		case cellserver.Elsewhere(l):
			unknown = "the tenant is being migrated, and some of its jobs are not included"
		case m == nil:
			unknown = "waiting times are not being measured"
		default:
			if standing, ok := m.Standing(l.ID); ok && standing.Now.Broken {
				sv.report(sv.late(&standing))
			}
		}
	}

	if unknown != "" {
		sv.report(problem.Of(problem.NoData, problem.Warning, &pb.ProblemSubject{Detail: unknown}))
	}
	return nil
}

func (sv *survey) late(standing *measure.Standing) *pb.Problem {
	s := sv.subject(sv.only)
	s.Class, s.Count = wire.Class(standing.Lane.Class), standing.Now.Late
	severity := problem.Warning
	if standing.Overdue > 0 && !standing.Now.Cause.Own() {
		severity = problem.Critical
	}
	return problem.Of(problem.LateJobs, severity, s)
}
