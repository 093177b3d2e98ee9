package summary

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/health"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// This file puts recent changes beside the conditions that name the same things. It never says that
// a change has caused a condition.

// besideMax limits the changes of one condition, and recentKindMax an overview's of one kind.
const besideMax, recentKindMax = 2, 5

// AddRecentChanges adds the last 15 minutes' changes to an overview and to its conditions. control
// has those of the control plane, oldest first, and may be empty.
func AddRecentChanges(o *pb.GetOverviewResponse, control []*pb.RecentChange) {
	now := o.Time.AsTime()
	all := slices.DeleteFunc(slices.Concat(control, cellChanges(o)), func(c *pb.RecentChange) bool {
		return now.Sub(c.Time.AsTime()) > problem.ChangeWindow
	})
	slices.Reverse(all) // changes can have the same time
	all = highest(all, len(all), func(c *pb.RecentChange) int64 { return c.Time.AsTime().UnixNano() })

	listed := map[string]int{}
	for _, c := range all {
		listed[c.Kind]++
		if listed[c.Kind] <= recentKindMax {
			o.RecentChanges = append(o.RecentChanges, c)
		}

		for _, p := range o.Conditions {
			if len(p.Changes) < besideMax && concerns(c, p) {
				text := "At " + Clock(now, c.Time.AsTime()) + ", " + c.Text + "."
				p.Changes = slices.Insert(p.Changes, 0, text)
			}
		}
	}
}

// cellChanges returns the changes that the cells know without the control plane.
func cellChanges(o *pb.GetOverviewResponse) (all []*pb.RecentChange) {
	for _, c := range o.Cells {
		if c.KnownSince != nil {
			all = append(all, &pb.RecentChange{
				Time: c.KnownSince, Kind: problem.LeaderChange, Name: c.Cell,
				Text: "the cell " + c.Cell + " started or elected a leader",
			})
		}
	}

	for _, e := range o.Workers.GetEvents() {
		name := cmp.Or(e.Worker, e.Session)
		all = append(all, &pb.RecentChange{
			Time: e.Time, Kind: problem.WorkerChange, Name: name,
			Text: "the worker " + name + " " + workerVerb(health.Change(e.Change)),
		})
	}
	return all
}

// concerns reports whether a change belongs beside a condition. A worker's change never does,
// because the workers' line and their conditions already state it.
func concerns(c *pb.RecentChange, p *pb.Problem) bool {
	names := func(name string, of func(*pb.ProblemSubject) string) bool {
		return name != "" &&
			slices.ContainsFunc(p.Subjects, func(s *pb.ProblemSubject) bool { return of(s) == name })
	}
	o, ofTenant := p.GetObstacle(), names(c.Tenant, (*pb.ProblemSubject).GetTenant)
	reason, inScope := cause.Named(o.GetReason()), ofTenant || c.Tenant == ""

	switch c.Kind {
	case problem.BudgetChange:
		return (reason == cause.Budget && o.GetName() == c.Name) ||
			names(c.Name, (*pb.ProblemSubject).GetBudgetId)
	case problem.SettingChange:
		return inScope && slices.ContainsFunc(settingsOf(p), func(prefix string) bool {
			return strings.HasPrefix(c.Name, prefix)
		})
	case problem.PauseChange:
		if c.Tenant != "" {
			return ofTenant && o != nil
		}
		if c.Name == "" { // a hold
			return o != nil || p.Kind == problem.OnHold
		}
		return (reason != cause.Budget && o.GetName() == c.Name) ||
			names(c.Name, (*pb.ProblemSubject).GetOperation)
	case problem.KeyChange:
		return p.Kind == problem.RejectedKeys &&
			(ofTenant || names(c.Name, (*pb.ProblemSubject).GetKeyId))
	case problem.MoveChange:
		return ofTenant && (o != nil || p.Kind == problem.HeldMigrations)
	case problem.LeaderChange:
		// Every condition is in some cell, so the two must also have begun together.
		together := p.StartTime.AsTime().Sub(c.Time.AsTime()).Abs() <= time.Minute
		return together && names(c.Name, (*pb.ProblemSubject).GetCell) &&
			(o.GetReason() == problem.SlotsReason || p.Kind == problem.DeadAgents)
	}
	return false
}

// settingsOf returns the beginnings of the names of the settings that govern a condition.
func settingsOf(p *pb.Problem) []string {
	switch reason := p.GetObstacle().GetReason(); {
	case p.Kind == problem.Rejections, p.Name == problem.MostRejected:
		return []string{
			"backlog_", "submit_", "quotas", "keys_max", "payload_bytes_max", "operations_max",
			"calls_in_flight_max", "overflow", "observe",
		}
	case reason == problem.SlotsReason:
		return []string{
			"weight", problem.OrganizationSetting + "weight",
			"reservation.", problem.OrganizationSetting + "reservation.",
		}
	default:
		return map[cause.Reason][]string{
			cause.RunningCap: {"running_max"}, cause.StartRate: {"starts"}, cause.ComputeLimit: {"limit"},
			cause.OrganizationLimit: {problem.OrganizationSetting + "limit"},
		}[cause.Named(reason)]
	}
}
