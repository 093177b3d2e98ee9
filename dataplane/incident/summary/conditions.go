package summary

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// This file makes the list with which every screen begins. A condition is a measured fact, and says
// nothing about who is responsible. It takes its figures from the cells' observations, and its
// severity from the problems that concern the same fact. The list thus has a line with a severity
// exactly if the status is not green.

const (
	// linesMax limits the conditions of one kind.
	linesMax = 4
	// A condition says when it was last observed if that was at least staleAfter ago.
	staleAfter = 15 * time.Second
	// failuresMin is the number of failures in a minute that are worth a line before they are a problem.
	failuresMin = 10
)

// conditions is a list in the making.
type conditions struct {
	now      time.Time
	overview *pb.GetOverviewResponse
	cells    []*pb.GetSituationResponse
	all      []*pb.Problem
}

// addConditions sets an overview's conditions. parts are those of its health summary.
func addConditions(
	o *pb.GetOverviewResponse, cells []*pb.GetSituationResponse, parts []*pb.Health,
) {
	c := &conditions{now: o.Time.AsTime(), overview: o, cells: cells, all: problem.Describe(parts...)}
	for _, p := range c.all {
		if isNote(o, p) {
			p.Severity = problem.Note
		}
		c.advise(p)
	}

	var late, slow []*pb.Problem
	for _, seen := range mergeObservations(cells) {
		switch {
		case seen.Kind == problem.LateJobs:
			late = append(late, seen)
		case seen.Kind == problem.OperationHangs:
			slow = append(slow, seen)
		case seen.Name == problem.Overruns:
			c.addOverruns(seen)
		default:
			c.addFailures(seen)
		}
	}
	c.addLate(late)
	c.addSlowdowns(slow)
	c.mergeDeaths()
	c.addMissingWorkers()
	c.addShutOut()
	c.adviseOnFloods()

	slices.SortStableFunc(c.all, func(a, b *pb.Problem) int {
		return cmp.Or(cmp.Compare(section(a), section(b)), problem.Compare(a, b))
	})
	for _, part := range parts {
		o.ConditionsOmitted = max(o.ConditionsOmitted, part.GetOmitted())
	}

	lines := map[pb.ProblemKind]int{}
	for _, p := range c.all {
		lines[p.Kind]++
		if lines[p.Kind] > linesMax {
			o.ConditionsOmitted++
		} else {
			o.Conditions = append(o.Conditions, p)
		}
	}
}

// advise says what a condition's command leaves out. No command of ours can start a server.
func (c *conditions) advise(p *pb.Problem) {
	switch {
	case problem.KeyOfMissingWorkers(c.overview.Health, p) != nil:
		p.Advice = "If its workers used the rejected API key, restart them with a new one."
	case p.Kind == problem.NoWorker:
		p.Advice = "If no worker has ever run this operation, check its name for a misspelling."
	case p.Kind == problem.ControlDown:
		p.Command = "" // it would need the control plane
		p.Advice = "Check its agents, and restart those that are down. Jobs keep running meanwhile, " +
			"but commands that change a setting or a pause fail."
	case p.Kind == problem.CellDown && p.Tenants == 0: // one with tenants awaits a restore
		p.Advice = "Check its agents, and restart those that are down."
	}
}

// section gives the fixed order of the list. Each of the first four can explain those after it, so
// the operator reads from the top.
func section(p *pb.Problem) int {
	const servers, workers, attempts, late, others = 0, 1, 2, 3, 4

	if p.Name == problem.Overruns { // the jobs may be healthy, so they must not lead a screen
		return others
	}

	switch p.Kind { //nolint:exhaustive // all other kinds come last
	case problem.CellDown, problem.ControlDown, problem.StalledWrites, problem.Overload,
		problem.DeadAgents, problem.NoData, problem.ExpiredCertificates, problem.RejectedKeys,
		problem.OnHold:
		return servers
	case problem.NoWorker, problem.LostWorkers:
		return workers
	case problem.FaultyWorker, problem.FailingJobs, problem.Throttled, problem.OperationHangs,
		problem.StalledTenants:
		return attempts
	case problem.LateJobs, problem.ExhaustedBudget, problem.OperationFloods, problem.TenantsAffected:
		return late
	}
	return others
}

// mergeObservations adds up the cells' observations of the same fact. The slots of a cell that shares
// no workers are a fact of their own.
func mergeObservations(cells []*pb.GetSituationResponse) []*pb.Problem {
	var set problem.Set
	for _, c := range cells {
		ownWorkers := c.Cell.WorkersShared == 0 && c.Cell.Workers > 0
		for _, p := range c.GetObservations() {
			if ownWorkers && p.GetObstacle().GetReason() == problem.SlotsReason {
				p.Name += "/" + c.Cell.Cell
			}
			set.Add(p)
		}
	}
	return set.All()
}

// find returns the problem of a kind and a name, or nil.
func find(all []*pb.Problem, kind pb.ProblemKind, name string) *pb.Problem {
	for _, p := range all {
		if p.Kind == kind && p.Name == name {
			return p
		}
	}
	return nil
}

// take removes the conditions that match, and returns them.
func (c *conditions) take(matches func(*pb.Problem) bool) (taken []*pb.Problem) {
	c.all = slices.DeleteFunc(c.all, func(p *pb.Problem) bool {
		match := matches(p)
		if match {
			taken = append(taken, p)
		}
		return match
	})
	return taken
}

// addFailures gives a problem of failing jobs or webhooks the figures of the last minute. Its own
// figures cover ten, in which earlier successes hide an outage and earlier failures hide its end.
func (c *conditions) addFailures(seen *pb.Problem) {
	p := find(c.all, seen.Kind, seen.Name)
	frequent := seen.Count >= failuresMin && 5*seen.Count >= seen.Total
	if p == nil && !frequent {
		return
	}
	if p == nil {
		p = &pb.Problem{Kind: seen.Kind, Name: seen.Name, StartTime: seen.StartTime}
		c.all = append(c.all, p)
	}

	period := ""
	if seen.Count > 0 {
		period = " in the last minute"
		p.Count, p.Total, p.Retried, p.Throttled = seen.Count, seen.Total, seen.Retried, seen.Throttled
		p.Tenants, p.Subjects = seen.Tenants, seen.Subjects
	}

	s, what, details := problem.Subject(p), p.Name, "job logs"
	if p.Kind == problem.FailingWebhooks {
		what, details = "Webhooks", "job get"
	}
	p.Summary = fmt.Sprintf("%s for %s: %s.", what, tenantsText(p), problem.AttemptsText(p, period))
	p.Command = display.Command(details, s.JobId, display.Flag("tenant", s.Tenant))
	if seen.Detail != "" {
		p.Detail = "Last error: " + seen.Detail
	}

	// A pause stops all tenants, so it must not be advised for one tenant's bad jobs.
	widespread := 2*s.Count <= seen.Count || (seen.Tenants > 1 && 10*seen.Count >= 9*seen.Total)
	paused := cause.Named(seen.GetObstacle().GetReason()) == cause.OperationPaused
	switch outage := frequent && 2*seen.Count >= seen.Total && widespread; {
	case c.now.Sub(seen.LastTime.AsTime()) >= staleAfter:
		p.LastTime = seen.LastTime
		p.Summary += " The last failure was at " + Clock(c.now, p.LastTime.AsTime()) + "."
	case outage && p.Kind == problem.FailingJobs && !paused:
		p.Advice = "If its handler or a service that it calls is broken, pause it until the repair. " +
			"Its jobs then keep their attempts."
		p.Command = display.Command("operation pause", p.Name)
	}
	if paused {
		p.Advice = "It is now paused for all tenants. Resume it after the repair."
	}
}

// addShutOut adds a note about tenants that cannot submit, but are too few to be a problem. Those at
// a limit of their own are left out.
func (c *conditions) addShutOut() {
	if find(c.all, problem.TenantsAffected, problem.MostRejected) != nil {
		return
	}

	for _, g := range c.overview.Census.GetGroups() {
		if !g.Rejected || g.OwnLimit || g.Tenants < 2 || len(g.Examples) == 0 {
			continue
		}

		c.all = append(c.all, &pb.Problem{
			Kind: problem.TenantsAffected, Name: problem.MostRejected, StartTime: g.StartTime,
			Count: g.Tenants, Tenants: g.Tenants, Subjects: g.Examples, Detail: g.Examples[0].Detail,
			Summary: fmt.Sprintf("%s cannot submit, and are rejected with %s.",
				display.Count(g.Tenants, "tenant", "tenants"), g.Reason),
			Command: display.Command("status -o wide", display.Flag("cell", g.Examples[0].Cell)),
		})
	}
}

func tenantsText(p *pb.Problem) string { return display.Tenants(problem.Subject(p).Tenant, p.Tenants) }
