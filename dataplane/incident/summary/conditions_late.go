package summary

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/health"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// This file words the late jobs, with one line for each thing that they wait for. Several problems
// can describe the same jobs, and then only lend that line their severity.

// addLate adds the observations of late jobs, which are ordered worst first.
func (c *conditions) addLate(late []*pb.Problem) {
	for _, p := range late {
		c.describeLate(p)
	}
	late = c.replaceIncidents(late)
	c.replaceCensus(late)
	c.replaceBudgets(late)

	for _, p := range late {
		kind, name := twinOf(p)
		if twin := find(c.all, kind, name); twin != nil {
			absorb(twin, p)
		} else {
			c.all = append(c.all, p)
		}
	}
	for _, p := range c.all {
		countsJobs := p.Kind != problem.LateJobs && p.Kind != problem.Throttled
		if countsJobs && p.Obstacle != nil {
			c.countLateAsWaiting(p)
		}
	}
	c.replaceUnserved()

	for _, p := range c.all {
		if p.Kind != problem.LateJobs && p.Obstacle != nil {
			p.Summary += fmt.Sprintf(" %s late, by up to %s.",
				display.Count(p.Obstacle.LateJobs, "job is", "jobs are"),
				about(p.Obstacle.WaitLongest.AsDuration()))
		}
	}
}

// twinOf identifies the problem that already says what some late jobs wait for. The kind is zero if
// there is no such problem.
func twinOf(late *pb.Problem) (kind pb.ProblemKind, name string) {
	return map[cause.Reason]pb.ProblemKind{
		cause.NoWorker:       problem.NoWorker,
		cause.OperationHangs: problem.OperationHangs, cause.OperationFloods: problem.OperationFloods,
		cause.Throttled: problem.Throttled, cause.Probation: problem.Throttled,
	}[cause.Named(late.GetObstacle().GetReason())], late.GetObstacle().GetName()
}

// countLateAsWaiting adds to a problem of waiting jobs the late ones that their cells omit.
// A cell may report the problem long after the others: one whose jobs a dead worker holds counts on
// that worker until their leases expire.
func (c *conditions) countLateAsWaiting(p *pb.Problem) {
	for _, s := range c.cells {
		var jobs, tenants int64
		for _, late := range s.Observations {
			if kind, name := twinOf(late); kind != p.Kind || name != p.Name {
				continue
			}

			// A tenant may be in two observations, and in two cells during a migration.
			jobs += late.Count
			if late.Tenants > 1 || problem.Subject(late).Tenant != problem.Subject(p).Tenant {
				tenants = max(tenants, late.Tenants)
			}
		}

		counted := find(s.GetHealth().GetProblems(), p.Kind, p.Name)
		p.Count += max(0, jobs-counted.GetCount())
		p.Tenants += max(0, tenants-counted.GetTenants())
	}

	p.Summary = ""
	p.Summary = problem.Describe(&pb.Health{Problems: []*pb.Problem{p}})[0].Summary
}

// absorb makes a condition stand for another one too.
func absorb(p, other *pb.Problem) {
	p.Severity = max(p.Severity, other.Severity)
	p.Obstacle = problem.MergeObstacles(p.Obstacle, other.Obstacle)
	if p.StartTime == nil ||
		(other.StartTime != nil && other.StartTime.AsTime().Before(p.StartTime.AsTime())) {
		p.StartTime = other.StartTime
	}
}

// replaceIncidents gives the late jobs of incidents the severity of those. An incident outlasts its
// late jobs, as alerts need. Without any, one line says when they were last observed.
func (c *conditions) replaceIncidents(late []*pb.Problem) []*pb.Problem {
	severity := worstSeverity(c.take(func(p *pb.Problem) bool { return p.Kind == problem.LateJobs }))
	for _, p := range late {
		if p.Severity != problem.Note {
			p.Severity = severity
		}
	}

	rest, overdue := &pb.Problem{Kind: problem.LateJobs}, false
	counted := map[string]bool{} // a tenant may be in an incident of each class
	for _, x := range c.overview.Incidents {
		if c.lateInIncident(x.Cell) {
			continue
		}

		p := problem.OfIncident(x, 0)
		rest.Count += p.Count
		rest.Tenants += p.Tenants
		for _, party := range withRole(x, Affected) {
			if counted[party.Tenant] {
				rest.Tenants--
			}
			counted[party.Tenant] = true
		}

		if rest.Subjects == nil {
			rest.Subjects = p.Subjects
			rest.Command = display.Command("incident", display.Flag("cell", x.Cell))
		}
		if x.LastTime != nil && x.LastTime.AsTime().After(rest.LastTime.AsTime()) {
			rest.LastTime = x.LastTime
		}
		overdue = overdue || slices.ContainsFunc(withRole(x, Affected), Overdue)
		p.Severity = severity
		absorb(rest, p)
	}

	shown := worstSeverity(late) != problem.Note
	if rest.Severity == problem.Note || (shown && rest.LastTime != nil) {
		return late
	}

	if overdue { // a large cell's observations can be older than its incident
		rest.LastTime = nil
	}
	rest.Summary = fmt.Sprintf("%s of %s missed the SLO.",
		display.Count(rest.Count, "job", "jobs"), tenantsText(rest))
	if rest.LastTime != nil {
		rest.Summary += " None is waiting beyond its target now, and the last one was seen at " +
			Clock(c.now, rest.LastTime.AsTime()) + "."
		rest.Advice = "If no other job is late, this line goes away within 30 s."
	}
	return append([]*pb.Problem{rest}, late...)
}

// lateInIncident reports whether a cell has observed late jobs that belong to an incident.
func (c *conditions) lateInIncident(cell string) bool {
	return slices.ContainsFunc(c.cells, func(s *pb.GetSituationResponse) bool {
		return s.Cell.Cell == cell && slices.ContainsFunc(s.Observations, func(p *pb.Problem) bool {
			return p.Kind == problem.LateJobs && p.Severity != problem.Note
		})
	})
}

// replaceCensus moves the problem that most tenants are late to the line with the most tenants.
func (c *conditions) replaceCensus(late []*pb.Problem) {
	if len(late) == 0 {
		return
	}

	p := slices.MaxFunc(late, func(a, b *pb.Problem) int { return cmp.Compare(a.Tenants, b.Tenants) })
	var lateNow int64
	for _, line := range late {
		lateNow += line.Tenants
	}

	// The census remembers tenants that have caught up. A remaining flood does not stand for them.
	for _, most := range c.take(func(most *pb.Problem) bool {
		standsFor := p.Severity != problem.Note || 2*lateNow > most.Tenants
		return most.Kind == problem.TenantsAffected && most.Name == problem.MostLate && standsFor
	}) {
		p.Severity = max(p.Severity, most.Severity)

		// The census knows what the tenants have in common, such as a plan and its limit.
		if cause.Named(c.overview.Census.Groups[0].Reason).Category() == cause.OwnLimit {
			p.Detail = most.Summary
		}
	}
}

// replaceBudgets moves the problems of budgets to the jobs that wait for one. Once some budget has made
// jobs late, every budget with a waiting job is such a problem, whatever that job waits for.
func (c *conditions) replaceBudgets(late []*pb.Problem) {
	isBudget := func(p *pb.Problem) bool { return p.Kind == problem.ExhaustedBudget }
	severity := problem.Note
	for _, p := range late {
		if cause.Named(p.GetObstacle().GetReason()) == cause.Budget {
			severity = max(severity, worstSeverity(c.take(isBudget)))
			p.Severity = max(p.Severity, severity)
		}
	}
}

func worstSeverity(all []*pb.Problem) (worst pb.Severity) {
	for _, p := range all {
		worst = max(worst, p.Severity)
	}
	return worst
}

// replaceUnserved makes one line of all jobs that wait while no worker at all is connected.
func (c *conditions) replaceUnserved() {
	unknown := func(cell *pb.CellOverview) bool { return cell.State == Unknown }
	if c.overview.Workers.Connected > 0 || slices.ContainsFunc(c.overview.Cells, unknown) {
		return
	}

	unserved := c.take(func(p *pb.Problem) bool {
		return p.Kind == problem.NoWorker || p.GetObstacle().GetReason() == problem.SlotsReason
	})
	if len(unserved) == 0 {
		return
	}

	var waiting int64
	for _, cell := range c.overview.Cells {
		waiting += cell.Waiting
	}

	first := unserved[0]
	p := &pb.Problem{
		Kind: problem.NoWorker, Tenants: first.Tenants, Subjects: first.Subjects, Detail: first.Detail,
		Command: display.Command("worker list"),
	}
	if first.Kind == problem.NoWorker {
		p.Command = first.Command
	}
	for _, other := range unserved {
		absorb(p, other)
	}

	// The cells count their waiting and their late jobs at different times.
	p.Count = max(waiting, first.Count, p.Obstacle.GetLateJobs())
	p.Summary = "No worker is connected, and " + display.Count(p.Count, "job is", "jobs are") +
		" waiting."
	if problem.WorkersKey(c.overview.Health) == nil {
		p.Advice = "Start your workers, or check that they can reach Fairlead."
	}
	c.all = append(c.all, p)
}

// describeLate fills in the text and the command of an observation.
func (c *conditions) describeLate(p *pb.Problem) {
	o, s := p.Obstacle, problem.Subject(p)
	they := problem.Verb(o.LateJobs, "It waits", "They wait")
	p.Summary = fmt.Sprintf("%s of %s %s late, by up to %s. %s %s.",
		display.Count(o.LateJobs, "job", "jobs"), tenantsText(p), problem.Verb(o.LateJobs, "is", "are"),
		about(o.WaitLongest.AsDuration()), they, obstacleText(o)+c.where(p))

	command := display.Command("explain tenant", s.Tenant) // any one job may have started by then
	switch reason := cause.Named(o.Reason); {
	case o.Reason == problem.SlotsReason:
		p.Detail = c.slotFacts(p)
		if p.Severity != problem.Note {
			command = display.Command("incident", display.Flag("cell", s.Cell))
		}
	case reason == cause.Budget:
		p.Detail, command = budgetFacts(p), display.Command("budget get", o.Name)
	case reason == cause.Paused, reason == cause.OperationPaused:
		p.Detail = s.Detail
	case reason == cause.Move:
		command = display.Command("migrate status", display.Flag("tenant", s.Tenant))
	}
	p.Command = cmp.Or(p.Command, command)
}

// obstacleText completes "They wait".
func obstacleText(o *pb.Obstacle) string {
	switch reason := cause.Named(o.Reason); {
	case o.Reason == problem.SlotsReason && o.Name != "":
		return "for a slot of the workers that run " + o.Name
	case o.Reason == problem.SlotsReason:
		return "for a slot"
	case o.Reason == problem.OwnWorkersReason:
		return "for the tenant's own workers"
	case reason == cause.NoWorker && o.Name != "":
		return "for a worker that offers " + o.Name
	case reason == cause.Budget:
		return "for the budget " + o.Name
	case reason == cause.ConcurrencyKey && o.Name != "":
		return "for the concurrency key " + o.Name
	case reason == cause.OperationPaused:
		return "because an operator has paused " + o.Name + " for all tenants"
	case reason == cause.Paused && o.OnHold:
		return "because of a hold"
	case reason == cause.Paused:
		return "because an operator has paused " + cmp.Or(o.Name, "the tenant's jobs")
	case reason == cause.Probation:
		return "because " + o.Name + " is on probation"
	default:
		return cmp.Or(reason.Row().Wait, "for "+o.Reason)
	}
}

// where names the cell of an observation that only one of several cells has made.
func (c *conditions) where(p *pb.Problem) string {
	var in []string
	for _, s := range c.cells {
		if find(s.Observations, p.Kind, p.Name) != nil {
			in = append(in, s.Cell.Cell)
		}
	}

	if len(c.cells) == 1 || len(in) != 1 {
		return ""
	}
	return " (" + in[0] + ")"
}

func budgetFacts(p *pb.Problem) string {
	o, limit := p.Obstacle, "Its limit is "+problem.Subject(p).Detail+"."
	if o.KeptFor == nil {
		return limit
	}
	return fmt.Sprintf("%s %s of its %s units are in use. The others are kept for %s of %s, which "+
		"needs %s.", limit, display.Number(o.Used), display.Number(o.Limit),
		o.KeptFor.JobId, o.KeptFor.Tenant, display.Number(o.KeptFor.Count))
}

// slotFacts says what occupies the slots that late jobs wait for.
func (c *conditions) slotFacts(p *pb.Problem) string {
	var facts []string
	o, cells := p.Obstacle, c.rivals(problem.Subject(p).Cell)
	if o.Name != "" {
		facts = append(facts, fmt.Sprintf("%s of the %s for %s %s in use.", display.Number(o.Used),
			display.Plural(o.Limit, "slot"), o.Name, problem.Verb(o.Used, "is", "are")))
	} else if tenant, held, used := c.largestHolder(cells); held > 1 && 2*held >= used {
		facts = append(facts, fmt.Sprintf("Jobs of %s hold %s of the %s busy slots.",
			tenant, display.Number(held), display.Number(used)))
	}

	all := c.overview.Workers
	if full := all.Used >= all.Slots || (o.Name != "" && o.Used >= o.Limit); o.Held && !full {
		facts = append(facts, "The free slots are held for other jobs.")
	}

	if slower := c.slowerJobs(cells, o.Name); slower != "" {
		facts = append(facts, slower)
	}
	return strings.Join(facts, " ")
}

// slowerJobs describes an operation or else a tenant whose run time has risen in some cells, if any.
// If awaited is not empty, only that operation's workers are of interest.
func (c *conditions) slowerJobs(cells []string, awaited string) string {
	// The jobs of a silent worker seem to run until their leases expire, which distorts the figures.
	const distortedFor = 2 * time.Minute
	if slices.ContainsFunc(c.overview.Workers.Events, func(e *pb.WorkerEvent) bool {
		return health.Change(e.Change) == health.Silent && c.now.Sub(e.Time.AsTime()) < distortedFor
	}) {
		return ""
	}

	for _, kind := range []string{"operation", "tenant"} {
		for _, row := range c.overview.GetChanges().GetRows() {
			changed := slices.Contains(row.Changed, "run_time")

			// With several kinds of worker, a tenant's mean run time follows its mix of operations.
			related := awaited == "" ||
				(kind == "operation" && mayShareWorkers(c.overview.Workers, awaited, row.Name))
			if row.Kind != kind || !changed || !related || !slices.Contains(cells, row.Cell) {
				continue
			}

			// The figure is a mean, which one tenant's hung jobs can raise while all others finish.
			now, usual := row.GetNow().GetRunTime().AsDuration(), row.GetUsual().GetRunTime()
			if usual == nil {
				return fmt.Sprintf("Some running jobs of %s have not finished in %s.", row.Name, about(now))
			}
			if now > usual.AsDuration() {
				return fmt.Sprintf("Some jobs of %s have taken %s or more, against %s usually.",
					row.Name, display.Duration(now), display.Duration(usual.AsDuration()))
			}
		}
	}
	return ""
}

// rivals returns a cell, and the cells with which it may share workers.
func (c *conditions) rivals(cell string) (names []string) {
	shares := CellOf(c.overview, cell).GetWorkersShared() > 0
	for _, other := range c.overview.Cells {
		if other.Cell == cell || (shares && other.WorkersShared > 0) {
			names = append(names, other.Cell)
		}
	}
	return names
}

// largestHolder returns the listed tenant with the most slots in some cells, and all their used slots.
func (c *conditions) largestHolder(cells []string) (tenant string, held, used int64) {
	// A tenant's slots include its jobs on a lost worker, but the used slots do not.
	hasGone := func(e *pb.WorkerEvent) bool { return health.Change(e.Change) != health.Joined }
	if slices.ContainsFunc(c.overview.Workers.Events, hasGone) {
		return "", 0, 0
	}

	for _, name := range cells {
		used += problem.UsedSlots(CellOf(c.overview, name))
	}

	parties := slices.Concat(c.overview.Backlogs, c.overview.Floods)
	for _, x := range c.overview.Incidents {
		parties = append(parties, x.Parties...)
	}
	for _, p := range parties {
		if slots := int64(math.Round(p.SlotsHeld)); slots > held && slices.Contains(cells, p.Cell) {
			tenant, held = p.Tenant, slots
		}
	}
	return tenant, min(held, used), used
}
