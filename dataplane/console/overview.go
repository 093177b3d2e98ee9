package console

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// overviewGroups is the number of error groups on the overview.
const overviewGroups = 5

type overviewView struct {
	Incident    *pb.Incident // the worst ongoing one, if any
	Parties     []partyRow
	Windows     []link
	Charts      []activityChart
	Window      string
	Failures    *failureTable // nil if unknown
	FailuresURL string
	Paused      []*pb.TenantPause
	Others      []incidentRow
	Nearest     []partyRow
	SelfDelayed []partyRow
	Cells       []cellRow
}

type recentFailures struct {
	time  time.Time
	found *pb.SearchFailuresResponse
	err   error
}

func homePage(ctx context.Context, v *visit) (*page, error) {
	if !v.Operator() {
		return ofTenant(tenantPage)(ctx, v)
	}
	window, choices := v.window()
	view := &overviewView{Windows: choices, Window: windowName(window)}
	failed := jobFilter{Time: "finished", From: fmt.Sprint(window.Hours(), "h")}
	var activity *pb.GetSeriesResponse
	var errActivity error
	var wg sync.WaitGroup
	wg.Go(func() { activity, errActivity = series(ctx, v, window) })
	wg.Go(func() { v.failures.refresh(ctx, v, failed) })
	// The health summary reports a control plane that is down.
	wg.Go(func() { view.Paused, _ = operationPauses(ctx, v) })
	o, err := overview(ctx, v)
	wg.Wait()
	if err != nil {
		return nil, err
	}
	p := &page{
		template: "overview", summary: overviewSummary(o), Title: o.GetVerdict().GetMark(),
		Command: "fairlead top", Live: true, Data: view,
	}
	p.setHealth(v, "", o.GetHealth())
	view.addIncidents(p, o)
	view.Charts, view.FailuresURL = activityCharts(activity), href("failures", failed.pairs()...)
	p.missing("throughput, backlog and failure rate", errActivity)
	if p.missing("failed jobs", v.failures.err); v.failures.err == nil {
		view.Failures = new(failureTableOf(v, "", failed, v.failures.found))
	}
	missing := slices.Clone(activity.GetMissingCells())
	for _, g := range v.failures.found.GetGaps() {
		missing = append(missing, gapName(g))
	}
	for _, name := range missing {
		p.unanswered(name, "")
	}
	return p, nil
}

func (view *overviewView) addIncidents(p *page, o *pb.GetOverviewResponse) {
	view.SelfDelayed, view.Cells = partyRows(o.GetOwnDoing(), 0), cellRows(o, nil)
	if len(o.GetIncidents()) > 0 {
		worst := o.GetIncidents()[0]
		view.Incident, view.Parties = worst, partyRows(worst.GetParties(), worst.GetSlots())
		p.offer("Compare mitigations", incidentURL(worst))
	} else {
		view.Nearest = partyRows(o.GetNearest(), 0)
	}
	view.Others = incidentRows(o)[min(1, len(o.GetIncidents())):]
}

// refresh searches all tenants' failures, unless it did so recently.
func (r *recentFailures) refresh(ctx context.Context, v *visit, f jobFilter) {
	if v.now.Sub(r.time) < scanRefresh {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pageTimeout/2)
	defer cancel()
	filter, _ := f.parse(v.now) // the page wrote it
	r.time = v.now
	r.found, _, r.err = groupFailures(ctx, v, "", filter, overviewGroups)
}

// overviewSummary is the server's summary, in the color of its worst problem.
func overviewSummary(o *pb.GetOverviewResponse) summary {
	s := summaryOf(o.GetVerdict())
	if problems := o.GetHealth().GetProblems(); len(problems) > 0 {
		s.Tone = severityTone(problems[0])
		if s.Lead == problems[0].GetDetail() { // the list of problems shows it as code
			s.Lead = ""
		}
	}
	return s
}

func overview(ctx context.Context, v *visit) (*pb.GetOverviewResponse, error) {
	return api(v, rpc.NewIncidentServiceClient).GetOverview(ctx, &pb.GetOverviewRequest{})
}

func summaryOf(v *pb.Verdict) summary {
	return summary{
		Tone: toneOf(v.GetState()), Mark: v.GetMark(), Headline: v.GetHeadline(), Lead: v.GetLead(),
		Unaffected: v.GetKept(), Notes: v.GetNotes(),
	}
}

func toneOf(s pb.VerdictState) tone {
	return map[pb.VerdictState]tone{
		pb.VerdictState_VERDICT_STATE_KEPT:    toneGood,
		pb.VerdictState_VERDICT_STATE_LATE:    toneBad,
		pb.VerdictState_VERDICT_STATE_PROBLEM: toneBad,
	}[s]
}

type partyRow struct {
	*pb.Party
	Is    string
	Own   bool // its own backlog or limits cause its waits
	Share bar
	Now   *wait
}

func partyRows(parties []*pb.Party, slots int64) []partyRow {
	rows := make([]partyRow, len(parties))
	var scale time.Duration
	for i, p := range parties {
		r, fill := partyRow{Party: p}, fillRest
		switch p.GetRole() {
		case pb.PartyRole_PARTY_ROLE_CAUSE:
			r.Is, r.Own, fill = "cause", true, fillCause
		case pb.PartyRole_PARTY_ROLE_HARMED:
			r.Is, fill = "affected", fillOwn
		case pb.PartyRole_PARTY_ROLE_OWN_DOING:
			r.Is, r.Own = "delayed by its own backlog or limits", true
		case pb.PartyRole_PARTY_ROLE_UNSPECIFIED:
		}
		r.Share = shareBar(fill, p.GetSlotsHeld(), p.GetSlotsShare(), float64(slots))
		if sloTarget := p.GetPromised().AsDuration(); !r.Own { // a flood would dwarf everybody else
			scale = widen(scale, p.GetWaitNow().AsDuration(), sloTarget)
		}
		rows[i] = r
	}
	for i, p := range parties {
		rows[i].Now = newWait(p.GetWaitNow().AsDuration(), p.GetPromised().AsDuration(), scale)
	}
	return rows
}
