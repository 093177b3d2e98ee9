package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// Limits for resolving a short job id.
const (
	resolvePagesMax = 20 // a page covers 20,000 jobs; older jobs need their full id
	candidatesMax   = 10 // shown when a short id is ambiguous
)

// jobLookup is a session's state for finding jobs of any tenant.
type jobLookup struct {
	// own is the session as the user configured it, and operator the one that searches. Both are nil
	// until a search is needed.
	own, operator *Session
	tenants       map[string]string // of the jobs that a search has found
}

// ResolveJobID returns the job id that equals arg, or starts or ends with it. For an operator who
// has named no tenant, it finds the job among all tenants and calls [Session.ActForJob].
func (s *Session) ResolveJobID(ctx context.Context, arg string) (string, error) {
	part, err := cell.ParseIDPart("JOB", arg)
	if fe, ok := errors.AsType[*cell.FieldError](err); ok {
		return "", failure.Usagef(fe.Remedy, "%s", fe.Problem)
	}
	if err := s.ActForJob(""); err != nil {
		return "", err
	}

	id, err := s.findOwnJob(ctx, arg, &part)
	if !s.maySearch(err) {
		if _, whole := part.Whole(); whole {
			return id, nil // the command's own call reports any error better
		}
		return id, err
	}

	if operator, unusable := s.operator(); unusable == nil {
		found, searchErr := s.findAnyJob(ctx, operator, arg)
		if searchErr == nil {
			return found, s.ActForJob(found)
		}
		if !Denied(searchErr) &&
			(!s.choseKey() || failure.Explain(searchErr).Code != failure.NotFound) {
			return "", searchErr
		}
	}

	if id != "" {
		return id, nil
	}
	return "", err
}

// maySearch reports whether the lookup of a job that failed with err should go on in all tenants.
// That is so for a platform key, and if the CLI itself has chosen a key of fairlead dev.
func (s *Session) maySearch(err error) bool {
	if err == nil || s.Target.Tenant != "" {
		return false
	}
	return RejectionOf(err).GetReason() == rejection.ReasonTenantMissing ||
		(s.choseKey() && failure.Explain(err).Code == failure.NotFound)
}

func (s *Session) choseKey() bool {
	return s.Target.KeyTenant != "" && s.Config.Config.Client.As == ""
}

// findOwnJob looks for a job of the session's tenant. It returns a whole id even with an error.
func (s *Session) findOwnJob(ctx context.Context, arg string, part *cell.IDPart) (string, error) {
	if id, whole := part.Whole(); whole {
		if s.Target.Tenant != "" || (s.Target.KeyTenant != "" && !s.choseKey()) {
			return id.String(), nil
		}
		ctx, cancel := context.WithTimeout(ctx, min(s.Timeout, CellTimeout))
		defer cancel()
		if _, err := s.Jobs.GetJob(ctx, &pb.GetJobRequest{JobId: id.String()}); err != nil {
			return id.String(), s.CallError("look up the job "+arg, err)
		}
		return id.String(), nil
	}

	var found []string
	prefix := cell.JobIDPrefix + strings.TrimPrefix(strings.ToLower(arg), cell.JobIDPrefix)
	req := &pb.ListJobsRequest{PageSize: PageSizeMax, IdPart: arg}
	pages := 0
	for resp, err := range CallPages(ctx, s, "look up the job "+arg, s.Jobs.ListJobs, req) {
		if err != nil {
			return "", err
		}

		before := len(found)
		for _, j := range resp.GetJobs() {
			found = append(found, j.GetId())
		}

		// Ids start with the time, so the jobs with one prefix are adjacent.
		passed := before > 0 && len(found) == before && strings.HasPrefix(found[0], prefix)
		if resp.GetNextPageToken() == "" || passed || len(found) > 1 {
			return pickOne(arg, found,
				failure.Newf(failure.NotFound,
					"this tenant has no job whose id starts or ends with %q", arg).
					Fix("list its jobs with: "+display.Command("job list", s.targetFlags)))
		}

		pages++
		if pages == resolvePagesMax {
			break
		}
	}

	return "", failure.Newf(failure.NotFound,
		"%.40q does not identify exactly one of the tenant's newest jobs", arg).
		Fix("use the full id that was returned on submission")
}

// findAnyJob searches all tenants for a job, and remembers its tenant.
func (s *Session) findAnyJob(ctx context.Context, operator *Session, arg string) (string, error) {
	resp, err := Call(ctx, operator, "look up the job "+arg, operator.CrossTenant.SearchJobs,
		&pb.SearchJobsRequest{Filter: &pb.JobFilter{IdPart: arg}, PageSize: candidatesMax + 1})
	if err != nil {
		return "", err
	}

	var found []string
	for _, j := range resp.GetJobs() {
		found = append(found, j.GetJob().GetId()+" of "+output.Safe(j.GetTenant()))
	}

	// Without every cell's answer, only a whole id is known to be unique.
	part, _ := cell.ParseIDPart("", arg)
	if _, whole := part.Whole(); len(resp.GetGaps()) > 0 &&
		(len(found) == 0 || (len(found) == 1 && !whole)) {
		p := GapProblem("cannot tell which job "+arg+" is", resp.GetGaps())
		p.Remedy = "try again, or name the job's tenant with --tenant"
		if len(found) == 1 {
			p.Remedy = "use the full id if you mean " + found[0]
		}
		return "", p
	}

	none := failure.Newf(failure.NotFound, "no tenant has a job whose id starts or ends with %q",
		arg).
		Fix("list the jobs with: " +
			display.Command("job list", display.Switch("all-tenants"), s.targetFlags))
	if _, err := pickOne(arg, found, none); err != nil {
		return "", err
	}

	id, tenant := resp.GetJobs()[0].GetJob().GetId(), resp.GetJobs()[0].GetTenant()
	s.lookup.tenants[id] = tenant
	s.Notef("Job %s belongs to tenant %s.", output.Safe(id), output.Safe(tenant))
	return id, nil
}

// operator returns the session that searches all tenants.
func (s *Session) operator() (_ *Session, err error) {
	lookup := s.lookup
	if lookup.operator != nil {
		return lookup.operator, nil
	}

	target := s.Target
	if s.choseKey() {
		creds, err := config.ReadCredentials(s.Config.Config.Dev.Dir)
		if err != nil {
			return nil, err
		}

		key, err := chooseKey(creds.Keys, "", RoleAdmin, "")
		if err != nil {
			return nil, err
		}

		target.Token, target.KeyTenant = key.Secret, ""
		target.KeyName = "the API key " + key.Name + " from " + s.Config.Config.Dev.Dir
	}

	lookup.own, lookup.tenants = new(*s), map[string]string{}
	lookup.operator, err = s.DialTarget(s.Config, target)
	return lookup.operator, err
}

// ActForJob makes the session's calls act for the tenant of a job that [Session.ResolveJobID] has
// found among all tenants. For any other id, it restores the session as the user configured it.
func (s *Session) ActForJob(id string) error {
	lookup := s.lookup
	if lookup.operator == nil {
		return nil
	}

	next := lookup.own
	if tenant, found := lookup.tenants[id]; found {
		target := lookup.operator.Target
		target.Tenant = tenant
		var err error
		if next, err = s.DialTarget(s.Config, target); err != nil {
			return err
		}
		next.lookup, next.Out = lookup, s.Out
	}

	*s = *next
	return nil
}

func pickOne(arg string, found []string, none error) (string, error) {
	switch len(found) {
	case 0:
		return "", none
	case 1:
		return found[0], nil
	}
	if len(found) > candidatesMax {
		found = append(found[:candidatesMax:candidatesMax], "...")
	}
	return "", failure.Usagef("use more digits of the id", "%q matches more than one job", arg).
		Because(strings.Join(found, "\n"))
}

// GapProblem returns the error for a result that does not cover the whole cluster.
func GapProblem(what string, gaps []*pb.SearchGap) *failure.Problem {
	lines := make([]string, len(gaps))
	for i, g := range gaps {
		where := "cell " + g.GetCell()
		if g.GetTenant() != "" {
			where = "tenant " + g.GetTenant() + " in " + where
		}
		lines[i] = output.Safe(where + ": " + g.GetProblem())
	}
	return failure.New(failure.Unreachable, what).Because(strings.Join(lines, "\n")).
		Fix("run the command again, and check the cells with: fairlead cell list")
}
