package summary

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/sim/remedy"
	"github.com/fairlead/fairlead/cell/sim/replay"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// forecastAgeMax is the age beyond which a forecast's numbers are no longer recommended. A large
// simulation can take longer than that.
const forecastAgeMax = 30 * time.Second

// Findings holds the results of analyzing one period of one cell.
type Findings struct {
	remedy.Case

	Cell       string
	Observed   *replay.Observed
	Incident   *pb.Incident       // nil if no tenant was affected
	Comparison *remedy.Comparison // nil if no mitigation was simulated
	Move       *pb.RemedyMove     // nil if the causing tenant cannot migrate
	NoMove     string             // the reason that Move is nil
	// WorkerCommand is the operator's command for starting workers, with placeholders.
	WorkerCommand string
	// OwnWorkers is set if the cell is one of several, and shares none of its workers with them.
	OwnWorkers  bool
	Current     *pb.CellOverview // the cell as it is now
	Drained     bool             // no job waits in it now
	RecorderOff bool
	Caveats     []string
}

func stamp(t cell.Instant) *timestamppb.Timestamp {
	if t == 0 {
		return nil
	}
	return timestamppb.New(t.Time())
}

func (f *Findings) clock(t cell.Instant) string { return Clock(f.Scene.Time.Time(), t.Time()) }

func (f *Findings) sharesWorkers() bool { return f.Current.GetWorkersShared() > 0 }

// Recorded builds the incident from the recording. At least one tenant must be affected.
func (f *Findings) Recorded() *pb.Incident {
	top := f.Affected[0]
	x := &pb.Incident{
		Cell: f.Cell, Class: pb.Class(top.ID.Class), OnsetTime: stamp(f.Observed.From),
		Cause: f.Cause.Category().String(), Neighbour: string(f.Neighbour),
		Delay:         problem.DelayTo(cause.Account{Diagnosis: f.Diagnosis.Diagnosis}, true),
		TenantsHarmed: int64(len(f.Affected)),
		Slots:         int64(math.Round(remedy.While(top, &f.Observed.Slots))),
	}
	list := func(l *replay.Lane, role pb.PartyRole) {
		x.Parties = append(x.Parties, &pb.Party{
			Tenant: string(l.ID.Tenant), Class: pb.Class(l.ID.Class), Cell: f.Cell, Role: role,
			SlotsHeld: remedy.While(top, &l.Held), WaitLongest: durationpb.New(l.Longest),
			Promised: durationpb.New(l.Objective.Within), LateJobs: l.Late, Jobs: l.Jobs,
			Run: durationpb.New(l.Run),
		})
	}
	for _, l := range f.causes() {
		list(l, Cause)
	}

	first, last := top.FirstLate, top.LastLate
	for i, l := range f.Affected {
		first, last = min(first, l.FirstLate), max(last, l.LastLate)
		x.LateJobs += l.Late
		if i < listedMax {
			list(l, Affected)
		}
	}

	x.StartTime, x.EndTime = stamp(first), stamp(last)
	describe(x, f.sharesWorkers())
	return x
}

// causes returns the noisy neighbor's lane that held the most slots, followed by its other lane if
// that held a noticeable share. The explanation describes the first lane.
func (f *Findings) causes() (lanes []*replay.Lane) {
	const heldMin = 0.05 // smaller values are displayed as 0
	for _, l := range f.Observed.Lanes {
		if l.ID.Tenant == f.Neighbour && l.Run > 0 {
			lanes = append(lanes, l)
		}
	}
	held := func(l *replay.Lane) float64 { return remedy.While(f.Affected[0], &l.Held) }
	lanes = highest(lanes, len(lanes), held)
	if len(lanes) > 1 && held(lanes[1]) < heldMin {
		return lanes[:1]
	}
	return lanes
}

// Qualify adds findings without an incident to a response from [NoIncident]. The status becomes
// unknown if more than a tenth of the period has no recording, unless the cell's leader witnessed
// the period.
func (f *Findings) Qualify(none *pb.GetIncidentResponse, witnessed bool) {
	none.Caveats = append(none.Caveats, f.Doubts()...)
	o, v := f.Observed, none.Verdict
	if witnessed || v.State == Unknown || (!f.RecorderOff && o.Missing <= o.To.Sub(o.From)/10) {
		return
	}
	v.State, v.Headline = Unknown, "It is unknown whether any tenant was affected."
	v.Mark = strings.Replace(v.Mark, "No incident", "No incident is on record", 1)
	v.Lead = "The flight recorder of " + f.Cell + " does not cover the period. Hourly SLO " +
		"results are kept for longer: see fairlead tenant contract."
}

// NoIncident returns the response for a period in which no tenant is known to have been affected.
func NoIncident(o *pb.GetOverviewResponse, from, to cell.Instant) *pb.GetIncidentResponse {
	now := o.Time.AsTime()
	v := &pb.Verdict{
		State: Kept, Headline: "No tenant was affected.",
		Mark: fmt.Sprintf("No incident from %s to %s", Clock(now, from.Time()), Clock(now, to.Time())),
		Lead: "No tenant missed its SLO, except because of its own backlog, a limit or a pause.",
	}

	// Jobs that fail or are rejected are never late, but their tenants are affected.
	if o.GetVerdict().GetState() == Problem {
		v.Headline = "No incident delayed any jobs."
		v.Notes = append(v.Notes, "There is another problem now: "+o.Verdict.Headline)
	}
	if len(o.OwnDoing) > 0 {
		v.Notes = append(v.Notes, "At the moment, "+selfDelayedText(o.OwnDoing))
	}

	for _, c := range o.Cells {
		if c.State == Unknown {
			v.State, v.Headline, v.Lead = Unknown,
				"Some cells did not report whether any tenant was affected.", ""
			v.Notes = append(v.Notes, sentence("No status from "+c.Cell+": "+c.Problem))
		}
	}
	return &pb.GetIncidentResponse{From: stamp(from), To: stamp(to), Verdict: v}
}

// Report returns the response for findings with an incident. It also mentions a few of the other
// incidents.
func (f *Findings) Report(now cell.Instant, others ...*pb.Incident) *pb.GetIncidentResponse {
	x := f.Incident
	began := f.clock(cell.InstantOf(x.StartTime.AsTime()))
	when := "Since " + began
	if x.EndTime != nil {
		when = "At " + began
		if ended := f.clock(cell.InstantOf(x.EndTime.AsTime())); ended != began {
			when = "From " + began + " to " + ended
		}
	}

	r := &pb.GetIncidentResponse{
		Cell: f.Cell, From: stamp(f.Observed.From), To: stamp(f.Observed.To), Incident: x,
		Series: f.series(), Caveats: f.Doubts(), Verdict: &pb.Verdict{
			State: Late, Headline: advice(x, f.Drained),
			Lead: strings.TrimSpace(x.Summary + " " + x.Explanation),
			Mark: fmt.Sprintf("%s: %s of %s late",
				when, display.Count(x.LateJobs, "job", "jobs"), affectedText(x)),
		},
	}
	const othersMax = 2
	for _, other := range others[:min(len(others), othersMax)] {
		where := "(--cell " + other.Cell + ")"
		if end := other.EndTime; end != nil {
			until := end.AsTime().Add(time.Second).Format(time.RFC3339)
			where = "(--cell " + other.Cell + " --until " + until + ")"
		} else if other.Cell == f.Cell { // the flag would select this report again
			where = "in " + other.Cell
		}
		r.Verdict.Notes = append(r.Verdict.Notes, "Other incident "+where+": "+other.Summary)
	}

	f.addTimeline(r.Series)
	c := f.Comparison
	if c == nil {
		return r
	}

	for _, each := range c.Remedies {
		r.Remedies = append(r.Remedies, f.remedy(each))
	}

	r.Forecast, r.TrialFrom, r.TrialTo = f.Work.Forecast, stamp(f.Work.From), stamp(c.Until)
	jobs, how := "on the recorded jobs", "as if it had been applied at the start"
	if r.Forecast {
		jobs = "as a forecast"
		how = "as if it were applied now and jobs kept arriving at the current rate"
	}

	r.Method = fmt.Sprintf("The scheduler simulated each mitigation %s from %s to %s, %s.",
		jobs, f.clock(f.Work.From), f.clock(c.Until), how)
	if age := now.Sub(f.Work.From); r.Forecast && age > forecastAgeMax {
		r.Verdict.Notes = append(r.Verdict.Notes,
			"The simulated figures below describe the backlog of "+about(age)+" ago.")
		return r
	}

	if r.Forecast && x.NeighbourCell != "" {
		r.Verdict.Notes = append(r.Verdict.Notes, "The simulation omits the jobs of "+x.NeighbourCell+
			", so the delay may last longer than shown below.")
		return r
	}

	// The overview asks for no action once the cause has ended, and the report must agree.
	if r.Forecast && problem.DelayOfIncident(x).Facts.Ended {
		return r
	}

	r.Verdict.Headline = f.recommend(r.Remedies[0].Title)
	if best := r.Remedies[0]; !r.Forecast && best.Helps && best.Workers != nil {
		r.Verdict.Notes = append(r.Verdict.Notes, "The number of workers is an estimate from the "+
			"workers that serve "+f.Cell+" now, so it can change between calls.")
	}
	if a := problem.DelayOfIncident(x); x.EndTime == nil &&
		(a.Cause.Category() == cause.Fault || a.Cause == cause.Move || len(a.Labels) > 0 ||
			a.NeighbourHangs) {
		r.Verdict.Notes = append(r.Verdict.Notes, advice(x, f.Drained))
	}

	reason := problem.DelayOfIncident(x).Cause
	isOutage := reason == cause.NoWorker || reason.Category() == cause.Fault
	if isOutage && problem.Recommended(r).GetWorkers() != nil {
		r.Verdict.Notes = append(r.Verdict.Notes, "This advice covers "+string(c.Operation)+" in "+
			f.Cell+". Any other operation or cell without workers needs them too.")
	}
	return r
}

// recommend returns the headline. [problem.Recommended] needs it to start with the title if the
// mitigation should be applied now.
func (f *Findings) recommend(title string) string {
	best, nothing := f.Comparison.Remedies[0], f.Comparison.Nothing
	switch {
	case !f.Work.Forecast && best.Helps:
		if f.Incident.EndTime != nil { // the bare title would read as an order
			title = "In hindsight, the best mitigation was to " + strings.ToLower(title[:1]) + title[1:]
		}

		text := fmt.Sprintf("%s: %s would have been late instead of %s",
			title, display.Count(best.Late, "job", "jobs"), display.Number(nothing.Late))
		if nothing.Late != f.Incident.LateJobs {
			text += " in the simulation"
		}
		return text + "."
	case !f.Work.Forecast && nothing.Overdue == 0:
		return "With today's policies and working workers, no job would have been late."
	case !f.Work.Forecast:
		return "None of the mitigations would have helped."
	case cause.Named(f.Incident.Cause) == cause.Move:
		return advice(f.Incident, f.Drained)
	case best.Helps && best.Kept != 0:
		return title + ": SLOs are met again " + f.soon(best.Kept) + "."
	case best.Helps:
		return fmt.Sprintf("%s: this helps most, but does not end the incident within %s.",
			title, about(f.Comparison.Until.Sub(f.Work.From)))
	case nothing.Kept != 0 && cause.Named(f.Incident.Cause) == cause.Fault: // workers need a check
		return "If the present workers are healthy, SLOs are met again " + f.soon(nothing.Kept) + "."
	case nothing.Kept != 0:
		return f.noActionText() + ": SLOs are met again " + f.soon(nothing.Kept) + "."
	default:
		return "No mitigation ends the incident within " +
			about(f.Comparison.Until.Sub(f.Work.From)) + "."
	}
}

// noActionText mentions the cap that is in effect, so that an operator can see that it was applied.
func (f *Findings) noActionText() string {
	if most := f.Scene.Policy(f.Neighbour).RunningMax; f.Neighbour != "" && most > 0 {
		return fmt.Sprintf("%s is capped at %s running at a time, and no further action is needed",
			f.Neighbour, display.Count(most, "job", "jobs"))
	}
	return "No further action is needed"
}

func (f *Findings) soon(t cell.Instant) string {
	if t.Sub(f.Work.From).Seconds() < 1 {
		return "immediately"
	}
	return problem.ForecastTime(f.Work.From.Time(), t.Time())
}

func (f *Findings) series() []*pb.SlotsHeld {
	o, affected := f.Observed, map[*replay.Lane]bool{}
	for _, l := range f.Affected {
		affected[l] = true
	}

	var steps []*pb.SlotsHeld
	at := o.From
	for i, slots := range o.Slots {
		s := &pb.SlotsHeld{StartTime: stamp(at), Slots: float64(slots)}
		for _, l := range o.Lanes {
			switch held := float64(l.Held[i]); {
			case l.ID.Tenant == f.Neighbour:
				s.Cause += held
			case affected[l]:
				s.Harmed += held
			default:
				s.Others += held
			}
		}

		// Scale down to the slot count: until a prefetched job finishes, the recording cannot
		// distinguish it from a running job.
		scale := min(1, s.Slots/max(s.Cause+s.Harmed+s.Others, math.SmallestNonzeroFloat64))
		for _, n := range []*float64{&s.Cause, &s.Harmed, &s.Others} {
			*n = math.Floor(*n*scale*100) / 100
		}
		steps, at = append(steps, s), at.Add(o.Step())
	}
	return steps
}

// addTimeline adds the changes visible in the series to the incident's events.
func (f *Findings) addTimeline(series []*pb.SlotsHeld) {
	const eventsMax = 8
	x, slots := f.Incident, math.Round(series[0].Slots)
	add := func(s *pb.SlotsHeld, text string) {
		if len(x.Events) < eventsMax {
			x.Events = append(x.Events, &pb.IncidentEvent{Time: s.StartTime, Text: text})
		}
	}

	subject := f.Cell
	if f.Current.GetWorkers() == 0 { // its former workers may have been shared
		subject += "'s part of the workers"
	}

	// A new slot count is reported once it has lasted two steps, with the time of the step in which
	// the old count ended. A cell's part of shared workers changes although no worker comes or goes.
	for i, steady := 1, 0; i < len(series) && !f.sharesWorkers(); i++ {
		now := math.Round(series[i].Slots)
		if now != slots && now == math.Round(series[i-1].Slots) {
			add(series[steady+1],
				fmt.Sprintf("%s goes from %.0f to %.0f slots.", subject, slots, now))
			slots = now
		}
		if now == slots {
			steady = i
		}
	}

	for i, s := range series[1:] {
		if before := series[i]; s.Cause > s.Slots/2 && before.Cause <= s.Slots/2 {
			x.Events = append(x.Events, &pb.IncidentEvent{
				Time: s.StartTime, Text: x.Neighbour + " takes more than half of the slots.",
			})
			break
		}
	}

	slices.SortStableFunc(x.Events, func(a, b *pb.IncidentEvent) int {
		return a.Time.AsTime().Compare(b.Time.AsTime())
	})
}

// Doubts returns the caveats about anything that was estimated or omitted.
func (f *Findings) Doubts() []string {
	all := slices.Clone(f.Caveats)
	add := func(holds bool, format string, args ...any) {
		if holds {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	add(f.RecorderOff,
		"The flight recorder of %s is off, so only jobs that are waiting or running now are known.",
		f.Cell)
	add(f.Observed.Missing > 0, "The flight recorder of %s is missing %s of the period.",
		f.Cell, about(f.Observed.Missing))
	add(f.Observed.Partial, "%s has too many tenants and operations, so some are left out.", f.Cell)
	c := f.Comparison
	if c == nil {
		return all
	}

	for _, s := range f.Work.Streams {
		if id := s.Lane.ID.Tenant; s.Guessed && id == cmp.Or(f.Neighbour, f.Affected[0].ID.Tenant) {
			add(true, "The run time of %s's jobs is unknown until they finish; %s is assumed.",
				id, about(s.Run))
			break
		}
	}

	add(c.Grain > 0, "Short jobs were replayed in groups of up to %s.", display.Duration(c.Grain))
	add(c.Until < f.Work.To, "Because of the number of jobs, the simulation stops at %s.",
		f.clock(c.Until))
	was, is := f.Incident.LateJobs, c.Nothing.Late
	add(!f.Work.Forecast && c.Until == f.Work.To && 2*max(was, is) > 3*min(was, is)+10,
		"In the simulation without a mitigation, %s late; in reality %s. Either a policy changed "+
			"in the meantime, or workers did not take jobs that were available.",
		display.Count(is, "job is", "jobs are"), display.Count(was, "was", "were"))
	return all
}
