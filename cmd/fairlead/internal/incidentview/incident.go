package incidentview

import (
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/dataplane/incident/summary"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// report is a page about an incident.
type report struct {
	page
	*pb.GetIncidentResponse

	now time.Time
}

// Incident formats an incident: first the facts, then the simulated mitigations.
func (s Style) Incident(now time.Time, m *pb.GetIncidentResponse) string {
	r := &report{Style: s, GetIncidentResponse: m, now: now}
	v := m.GetVerdict()
	r.say(bold, v.GetMark())
	for _, text := range append([]string{v.GetHeadline(), v.GetLead()}, v.GetNotes()...) {
		r.say(plain, text)
	}

	r.parties("Affected tenants and cause", "ROLE,CLASS,SLOTS,LATE,LONGEST WAIT,TARGET",
		m.GetIncident().GetParties(), func(t *pb.Party) []string {
			return []string{
				role(t), class(t.GetClass()), slots(t.GetSlotsHeld()), lateOf(t),
				duration(t.GetWaitLongest()), duration(t.GetPromised()),
			}
		})
	if m.GetIncident() != nil {
		r.history()
	}

	r.remedies()
	if len(m.GetCaveats()) > 0 {
		r.heading("Caveats")
	}

	for _, text := range m.GetCaveats() {
		r.indented("  ", plain, text)
	}
	return r.page.String()
}

func (r *report) clock(t *timestamppb.Timestamp) string { return summary.Clock(r.now, t.AsTime()) }

// trialTime words a time in the simulation.
func (r *report) trialTime(t *timestamppb.Timestamp) string {
	if r.GetForecast() {
		return problem.ForecastTime(r.GetTrialFrom().AsTime(), t.AsTime())
	}
	return "at about " + r.clock(t)
}

// commands adds a mitigation's commands, directed at the server that was queried. They are not
// wrapped, so that they can be pasted.
func (r *report) commands(m *pb.Remedy) {
	for _, line := range m.GetCommands() {
		if line != m.GetWorkers().GetCommand() { // which is the operator's own
			line = WithFlags(line, r.Flags)
		}
		r.lines = append(r.lines, "    "+r.paint(yellow, display.Line(line)))
	}
}

func (r *report) remedies() {
	useless := false
	for i, m := range r.GetRemedies() {
		if i == 0 {
			r.heading("Simulation of mitigations")
			r.say(plain, r.GetMethod())
		}

		if !useless && !m.GetHelps() && m.GetKind() != "nothing" {
			useless = true
			r.heading("Ineffective or harmful in the simulation")
		}

		if useless {
			r.indented("  ", bold, m.GetTitle())
			r.indented("    ", plain, m.GetDetail())
			continue
		}

		r.heading("")
		r.indented("  ", bold, m.GetTitle())
		r.indented("    ", plain, r.ending(m)+". "+r.outcome(m)+" "+m.GetDetail())
		r.commands(m)
	}
}

func (r *report) ending(m *pb.Remedy) string {
	switch {
	case len(m.GetSpells()) == 0:
		return "SLOs met throughout"
	case m.GetKeptTime() == nil:
		return "Still late " + r.trialTime(r.GetTrialTo())
	default:
		return "SLOs met again " + r.trialTime(m.GetKeptTime())
	}
}

func (r *report) outcome(m *pb.Remedy) string {
	text := display.Count(m.GetLateJobs(), "late job", "late jobs")
	if r.GetForecast() { // it excludes the jobs that are late already
		text = display.Count(m.GetLateJobs(), "more late job", "more late jobs") + " expected"
		if m.GetLateJobs() == 0 && len(m.GetSpells()) > 0 {
			text = "Only the jobs that are already overdue are late"
		}
	}

	if n := m.GetLateJobsOthers(); n > 0 {
		text += ", and " + display.Number(n) + " from other tenants"
	}

	if !problem.UnderstatesWait(r.GetIncidentResponse, m) {
		text += "; longest wait " + duration(m.GetWaitLongest())
	}
	if done := m.GetCauseDoneTime(); done != nil {
		text += "; " + r.GetIncident().GetNeighbour() + " finishes " + r.trialTime(done)
	}
	return text + "."
}

// history shows slot use over time.
func (r *report) history() {
	r.heading(fmt.Sprintf("Slot use in %s from %s to %s",
		r.GetCell(), r.clock(r.GetFrom()), r.clock(r.GetTo())))
	most, levels := 1.0, []rune("·▁▂▃▄▅▆▇█")
	for _, s := range r.GetSeries() {
		most = max(most, s.GetSlots())
	}

	line := func(name string, value func(*pb.SlotsHeld) float64) {
		var steps []rune
		peak := 0.0
		for _, s := range r.GetSeries() {
			peak = max(peak, value(s))
			steps = append(steps, levels[int(math.Ceil(min(1, max(0, value(s))/most)*8))])
		}
		if peak > 0 {
			r.lines = append(r.lines, fmt.Sprintf("  %-8s %s max %s", name, string(steps), slots(peak)))
		}
	}
	line("slots", (*pb.SlotsHeld).GetSlots)
	line("cause", (*pb.SlotsHeld).GetCause)
	line("affected", (*pb.SlotsHeld).GetHarmed)
	line("others", (*pb.SlotsHeld).GetOthers)
}
