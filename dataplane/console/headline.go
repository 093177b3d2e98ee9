package console

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// This file words the top of the overview: who is flooding, and whether anyone is affected.

// nameWidth is how much of a tenant's ID fits a headline number or a chart's label.
const nameWidth = 24

// nameFloods leads with the contained floods, if the status is green.
func (s *summary) nameFloods(o *pb.GetOverviewResponse, recent *pb.SlotSeries) {
	names := floodingTenants(o)
	if len(names) == 0 || problem.Warnings(o) != nil {
		return
	}

	// Another tenant's late jobs may be its own fault, but a flood can still prolong their wait.
	lateBystander := func(p *pb.Party) bool {
		return p.GetOverdue() > 0 && !slices.Contains(names, p.GetTenant())
	}
	if slices.ContainsFunc(o.GetBacklogs(), lateBystander) {
		return
	}

	verb, owner := "is", "its"
	if len(names) > 1 {
		verb, owner = "are", "their"
	}
	where := ""
	if len(o.GetCells()) > 1 {
		where = " " + someOf(distinct(o.GetFloods(), (*pb.Party).GetCell))
	}
	s.Headline = fmt.Sprintf("%s %s flooding%s; no other tenant is affected.",
		someOf(names), verb, where)
	s.Lead = fmt.Sprintf("%s in %s own backlog.",
		display.Count(floodBacklog(o), "job waits", "jobs wait"), owner)
	if w := longestRecentWait(recent); w != nil {
		// The figure is only an upper limit, because it can include some of the flood's own waits.
		s.Lead += fmt.Sprintf(" Other tenants waited at most %s in the last minute; the target is %s.",
			duration(w.GetWait()), duration(w.GetTarget()))
	}
}

// longestRecentWait returns the last minute's longest wait outside floods, or nil.
func longestRecentWait(s *pb.SlotSeries) (longest *pb.WorstWait) {
	for _, p := range lastPoints(s.GetPoints(), s.GetStep().AsDuration(), time.Minute) {
		longest = longer(longest, longer(p.GetInteractive(), p.GetBatch()))
	}
	return longest
}

func longer(a, b *pb.WorstWait) *pb.WorstWait {
	if b.GetWait().AsDuration() > a.GetWait().AsDuration() {
		return b
	}
	return a
}

// floodingTenants returns the flooding tenants, largest backlog first.
func floodingTenants(o *pb.GetOverviewResponse) []string {
	return distinct(o.GetFloods(), (*pb.Party).GetTenant)
}

func floodBacklog(o *pb.GetOverviewResponse) (jobs int64) {
	for _, p := range o.GetFloods() {
		jobs += p.GetWaiting()
	}
	return jobs
}

func unknownCells(o *pb.GetOverviewResponse) (names []string) {
	for _, c := range o.GetCells() {
		if c.GetProblem() != "" {
			names = append(names, c.GetCell())
		}
	}
	return names
}

// distinct returns the names that some lanes have, in their order and without repetitions.
func distinct(lanes []*pb.Party, name func(*pb.Party) string) (names []string) {
	for _, p := range lanes {
		if !slices.Contains(names, name(p)) {
			names = append(names, name(p))
		}
	}
	return names
}

// someOf joins the first two names. It does not count the rest, because the API cuts its lists.
func someOf(names []string) string {
	if len(names) > 2 {
		return names[0] + ", " + names[1] + " and others"
	}
	return strings.Join(names, " and ")
}

// A stat is one headline number.
type stat struct {
	Name, Note string
	Value      link
	Tone       tone
}

func stats(o *pb.GetOverviewResponse, recent *pb.GetSeriesResponse, largestBacklog stat) []stat {
	var waiting, listed int64
	for _, c := range o.GetCells() {
		waiting += c.GetWaiting()
	}
	for _, row := range o.GetTenants().GetRows() {
		listed += row.GetBacklog()
	}
	waiting = max(waiting, listed, floodBacklog(o)) // the cells' figure omits the overflow queue

	w := o.GetWorkers()
	use := display.Number(w.GetUsed()) + " of " + display.Number(w.GetSlots())
	all := []stat{
		largestBacklog, breachStat(o),
		{
			Name: "Slots in use", Note: "on " + display.Plural(w.GetConnected(), "worker"),
			Value: link{use, href("workers")},
		},
		{
			Name: "Backlog", Note: "jobs that are ready to start",
			Value: link{display.Number(waiting), href("tenants", "order", "backlog")},
		},
	}
	if unknown := unknownCells(o); len(unknown) > 0 {
		for i := range all {
			all[i].Note = "unknown in " + someOf(unknown)
			if len(unknown) == len(o.GetCells()) {
				all[i].Value.Text = "–"
			}
		}
	}
	return append(all, throughputStat(recent), failureStat(recent))
}

func breachStat(o *pb.GetOverviewResponse) stat {
	var breached int64
	var lanes []*pb.Party
	for _, c := range o.GetCells() {
		breached += c.GetHarmed()
	}
	for _, x := range o.GetIncidents() {
		lanes = append(lanes, affectedIn(x)...)
	}

	// Delays at a tenant's own limits are no incident, but count once they affect most tenants.
	late, _ := problem.Census(o.GetCensus()).Affected()
	if problem.MostAffected(o.GetHealth()) != nil && late > breached {
		breached = late
		lanes = append(lanes, o.GetOwnDoing()...)
	}

	s := stat{Name: "SLOs breached", Value: link{display.Number(breached), href("tenants")}}
	if breached > 0 {
		s.Tone, s.Note = toneBad, someOf(distinct(lanes, (*pb.Party).GetTenant))
	} else if len(unknownCells(o)) == 0 {
		s.Tone = toneGood
		s.Note = "among " + display.Count(o.GetTenants().GetTotalSize(), "tenant", "tenants")
		if names := distinct(o.GetOwnDoing(), (*pb.Party).GetTenant); len(names) > 0 {
			s.Note += ", except " + someOf(names)
		}
	}
	return s
}

// ratePeriod is the period of the headline rates. It includes the previous minute, because the
// current one may have just begun.
const ratePeriod = 2 * time.Minute

func throughputStat(recent *pb.GetSeriesResponse) stat {
	var succeeded, seconds float64
	for _, p := range lastPoints(recent.GetPoints(), recent.GetStep().AsDuration(), ratePeriod) {
		succeeded, seconds = succeeded+float64(p.GetSucceeded()), seconds+p.GetSeconds()
	}
	s := stat{Name: "Throughput", Value: link{Text: "–"}, Note: "jobs per minute"}
	if seconds > 0 {
		s.Value = link{amount(60 * succeeded / max(1, seconds)), href("tenants", "order", "throughput")}
	}
	return s
}

// failureStat covers the same period as throughputStat, because earlier successes would hide an
// outage that has just begun. Without attempts in that period, it covers the whole series.
func failureStat(recent *pb.GetSeriesResponse) stat {
	s := stat{Name: "Failed attempts", Value: link{Text: "–"}}
	for _, period := range []time.Duration{ratePeriod, recentPeriod} {
		var failed, throttled, all int64
		for _, p := range lastPoints(recent.GetPoints(), recent.GetStep().AsDuration(), period) {
			failed += p.GetFailed()
			throttled += p.GetThrottled()
			all += p.GetFailed() + p.GetThrottled() + p.GetSucceeded()
		}

		if all > 0 {
			s.Value = link{failedShare(failed, all), href("failures", "state", stateFailing)}
			s.Note = display.Number(failed) + " of " + display.Number(all) + " in " +
				display.Number(int64(period.Minutes())) + " min"
			if throttled > 0 {
				s.Note += "; " + display.Number(throttled) + " throttled"
			}
			break
		}
	}
	return s
}

// failedShare never rounds failures down to none.
func failedShare(failed, all int64) string {
	if failed > 0 && 1000*failed < all {
		return "< 0.1 %"
	}
	return percent(failed, all)
}
