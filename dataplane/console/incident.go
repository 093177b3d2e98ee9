package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/problem"
)

type incidentView struct {
	*pb.GetIncidentResponse
	Compared    []mitigationRow // useful mitigations, and doing nothing
	Ineffective facts
	Chart       *chart
	Affected    []*pb.Party
	All         []incidentRow
	Cells       []*pb.CellOverview
}

// TrialTime words a time in the simulation, with seconds if the trial is short.
func (v incidentView) TrialTime(t *timestamppb.Timestamp) string {
	from := v.GetTrialFrom().AsTime()
	if v.GetForecast() {
		return problem.ForecastTime(from, t.AsTime())
	}
	return "at about " + t.AsTime().Format(timeLayout(from, v.GetTrialTo().AsTime()))
}

type mitigationRow struct {
	*pb.Remedy
	Bar      bar
	ApplyURL string // empty for more workers, which no action can start
	HideWait bool
}

type incidentRow struct {
	*pb.Incident
	URL string
}

// WithinOneMinute reports whether the incident's start and end would be shown as the same time.
func (r incidentRow) WithinOneMinute() bool {
	return r.GetStartTime().GetSeconds()/60 == r.GetEndTime().GetSeconds()/60
}

// incidentPage is not live: a replay is too much work to repeat every few seconds.
func incidentPage(ctx context.Context, v *visit) (*page, error) {
	from, errFrom := parseTime("from", v.get("from"))
	to, errTo := parseTime("to", v.get("to"))
	if err := cmp.Or(errFrom, errTo); err != nil {
		return nil, err
	}

	got, err := api(v, rpc.NewIncidentServiceClient).GetIncident(ctx,
		&pb.GetIncidentRequest{Cell: v.get("cell"), From: from, To: to})
	if err != nil {
		return nil, err
	}

	o, err := overview(ctx, v)
	view := &incidentView{
		GetIncidentResponse: got, Chart: slotsChart(got), Affected: affectedIn(got.GetIncident()),
		All: incidentRows(o), Cells: o.GetCells(),
	}
	p := &page{
		template: "incident", summary: overviewSummary(o), Title: "Incident", Data: view,
		Command: command("incident", "cell", v.get("cell"), "since", stamp(from), "until", stamp(to)),
	}
	p.setConditions(v, o)
	p.missing("the present conditions and other incidents", err)

	for _, r := range got.GetRemedies() {
		if !r.GetHelps() && r.GetKind() != "nothing" {
			view.Ineffective.add(r.GetTitle(), r.GetDetail())
			continue
		}

		apply := updateURL(r.GetUpdates(), r.GetWorkers().GetMore())
		row := mitigationRow{r, spellsBar(got, r), apply, problem.UnderstatesWait(got, r)}
		view.Compared = append(view.Compared, row)
	}
	return p, nil
}

func affectedIn(x *pb.Incident) []*pb.Party {
	return slices.DeleteFunc(slices.Clone(x.GetParties()), func(p *pb.Party) bool {
		return p.GetRole() != pb.PartyRole_PARTY_ROLE_HARMED
	})
}

// parseTime reads RFC 3339, or what a browser's field for a time sends, which is taken as UTC.
func parseTime(field, text string) (*timestamppb.Timestamp, error) {
	if text == "" {
		return nil, nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if t, err := time.Parse(layout, text); err == nil {
			return timestamppb.New(t), nil
		}
	}
	return nil, cell.Invalidf(field, "use the form 2026-12-15T02:32, in UTC",
		"is not a valid time")
}

func stamp(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return t.AsTime().Format(time.RFC3339)
}

func incidentURL(i *pb.Incident) string {
	if i.GetEndTime() == nil {
		return href("incident", "cell", i.GetCell())
	}
	return href("incident",
		"cell", i.GetCell(), "from", stamp(i.GetOnsetTime()), "to", stamp(i.GetEndTime()))
}

func incidentRows(o *pb.GetOverviewResponse) (rows []incidentRow) {
	for _, i := range slices.Concat(o.GetIncidents(), o.GetPast()) {
		rows = append(rows, incidentRow{i, incidentURL(i)})
	}
	return rows
}

func spellsBar(got *pb.GetIncidentResponse, r *pb.Remedy) bar {
	at := func(t *timestamppb.Timestamp) float64 {
		return t.AsTime().Sub(got.GetTrialFrom().AsTime()).Seconds()
	}
	b := bar{whole: at(got.GetTrialTo())}
	for _, s := range r.GetSpells() {
		b = b.fill(fillOver, at(s.GetStartTime()), at(s.GetEndTime()))
	}
	return b
}

func slotsChart(got *pb.GetIncidentResponse) *chart {
	series, incident := got.GetSeries(), got.GetIncident()
	if len(series) == 0 {
		return nil
	}

	var top float64
	for _, s := range series {
		top = max(top, s.GetSlots(), s.GetCause()+s.GetHarmed()+s.GetOthers())
	}

	from, to := series[0].GetStartTime().AsTime(), got.GetTo().AsTime()
	layout, cause := timeLayout(from, to), cmp.Or(incident.GetNeighbour(), "the cause")
	c := newChart(from, to, layout, top, amount)
	c.Label = fmt.Sprintf("Slots held in %s from %s to %s",
		got.GetCell(), from.Format(layout), to.Format(layout))
	c.Head = []string{"UTC", cause, "affected tenants", "others", "the cell's part of the slots"}

	for i, fill := range []string{fillCause, fillOwn, fillRest} {
		c.Key = append(c.Key, part{Fill: fill, Name: c.Head[1+i]})
	}

	if incident != nil {
		c.Moment = &label{c.x(incident.GetStartTime().AsTime()), "first late job"}
	}

	for i, s := range series {
		start, end := s.GetStartTime().AsTime(), to
		if i+1 < len(series) {
			end = series[i+1].GetStartTime().AsTime()
		}

		row, below := []string{start.Format(layout)}, 0.0
		for k, held := range []float64{s.GetCause(), s.GetHarmed(), s.GetOthers()} {
			c.column(c.Key[k].Fill, start, end, below, below+held)
			row, below = append(row, amount(held)), below+held
		}
		c.Rows = append(c.Rows, append(row, amount(s.GetSlots())))
	}
	return c
}
