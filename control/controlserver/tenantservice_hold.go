package controlserver

import (
	"cmp"
	"context"
	"math"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// openingsMax is the weight of leadership.openings. A restore that opens a tenant takes one unit.
const openingsMax = math.MaxInt32

// HoldAllTenants implements TenantService.
func (s tenantService) HoldAllTenants(
	ctx context.Context, _ *pb.HoldAllTenantsRequest,
) (_ *pb.HoldAllTenantsResponse, err error) {
	defer s.convertError(ctx, &err)
	if err := s.checkHolds(); err != nil {
		return nil, err
	}

	changed, pending, err := s.changeAllPolicies(ctx, command.HoldAll{Time: s.instant()})
	return &pb.HoldAllTenantsResponse{Changed: changed, PendingCells: pending}, err
}

// ResumeAllTenants implements TenantService.
func (s tenantService) ResumeAllTenants(
	ctx context.Context, _ *pb.ResumeAllTenantsRequest,
) (_ *pb.ResumeAllTenantsResponse, err error) {
	defer s.convertError(ctx, &err)
	if s.checkHolds() != nil {
		return &pb.ResumeAllTenantsResponse{}, s.verify(ctx) // nothing can be on hold
	}

	release, err := s.excludeOpenings(ctx)
	if err != nil {
		return nil, err
	}
	defer release()

	changed, pending, err := s.changeAllPolicies(ctx, command.ResumeAll{Time: s.instant()})
	return &pb.ResumeAllTenantsResponse{Changed: changed, PendingCells: pending}, err
}

// resumeRestored lifts the holds that a restored control plane's snapshot has brought, unless
// tenants were on hold before, which is the operator's business. The caller holds s.proposing.
func (s *Server) resumeRestored(ctx context.Context, actor string, was state.OnHold) error {
	if was.All != 0 || was.Tenants > 0 || s.machine.View().OnHold() == (state.OnHold{}) {
		return nil
	}

	_, err := s.proposeLocked(ctx,
		command.Audited{Actor: actor, Command: command.ResumeAll{Time: s.instant()}})
	return err
}

// checkHolds returns an error if the cluster's feature level has no holds.
func (s *Server) checkHolds() error {
	return cell.RequireLevel(s.topology.featureLevel(), cell.Level16, "a hold")
}

// excludeOpenings keeps restores from opening tenants until release is called. A lane that opened
// just after its hold was lifted would run the at-most-once jobs of its backup.
func (s *Server) excludeOpenings(ctx context.Context) (release func(), err error) {
	lead, err := s.leading()
	if err != nil {
		return nil, err
	}
	if lead.openings.Acquire(ctx, openingsMax) != nil {
		return nil, context.Cause(ctx)
	}
	return func() { lead.openings.Release(openingsMax) }, nil
}

// workOnHold returns the problem of whatever is on hold, if anything is.
func workOnHold(view state.View) []*pb.Problem {
	held := view.OnHold()
	if held == (state.OnHold{}) {
		return nil
	}

	subject := &pb.ProblemSubject{
		Detail: "Jobs are accepted, but none starts or expires, and webhooks and schedules wait.",
	}
	p := problem.Of(problem.OnHold, problem.Critical, subject)
	p.Command, p.Tenants = display.Command("cluster resume"), int64(held.Tenants)

	what, since := "Backups are", cmp.Or(held.All, held.Backups)
	switch {
	case held.All != 0:
		what, p.Tenants = "All tenants are", int64(view.TenantsLen())
	case held.Tenants > 0:
		for t := range view.TenantsOnHold() {
			subject.Tenant, since = string(t.ID()), t.Policy.Restore.At
			break
		}
		what = subject.Tenant + " is"
		if others := held.Tenants - 1; others > 0 {
			what = subject.Tenant + " and " + display.Count(others, "other tenant", "other tenants") + " are"
		}
	default:
		subject.Detail = ""
	}

	p.Summary, p.StartTime = what+" on hold after a restore.", wire.Time(since)
	if held.All != 0 && held.Backups == 0 {
		p.Summary = what + " on hold."
	}
	if held.Backups != 0 {
		subject.Detail = strings.TrimSpace(subject.Detail + " Nothing is written to the backup target.")
	}
	return []*pb.Problem{p}
}
