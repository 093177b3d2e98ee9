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

// forecastAgeMax is the age beyond which a forecast's numbers get a caveat. A large simulation
// can take longer than that.
const forecastAgeMax = 30 * time.Second

// Findings holds the results of analyzing one period of one cell.
type Findings struct {
	remedy.Case

	Cell       string
	Observed   *replay.Observed
	Incident   *pb.Incident       // nil if no tenant was affected
	Comparison *remedy.Comparison // nil if no mitigation was simulated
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
		Delay: problem.DelayTo(cause.Account{Diagnosis: f.Diagnosis.Diagnosis}, true),
		Slots: int64(math.Round(remedy.While(top, &f.Observed.Slots))),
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
	tenants := map[cell.TenantID]bool{}
	for i, l := range f.Affected {
		first, last = min(first, l.FirstLate), max(last, l.LastLate)
		x.LateJobs += l.Late
		tenants[l.ID.Tenant] = true
		if i < listedMax {
			list(l, Affected)
		}
	}

	x.TenantsHarmed = int64(len(tenants))
	x.StartTime, x.EndTime = stamp(first), stamp(last)
	describe(x)
	return x
}

// causes returns the noisy neighbor's lane that held the most slots, followed by its other lane if
// that held a noticeable share.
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
	v.Mark = "No incident is on record " + periodText(f.Scene.Time.Time(), none)
	v.Lead = "The flight recorder of " + f.Cell + " does not cover the period. Hourly SLO " +
		"results are kept for longer: see fairlead tenant contract."
}

func periodText(now time.Time, r *pb.GetIncidentResponse) string {
	return "from " + Clock(now, r.From.AsTime()) + " to " + Clock(now, r.To.AsTime())
}

// NoIncident returns the response for a period without a known incident. It speaks only of late
// jobs, because the overview reports jobs that fail or are rejected.
func NoIncident(o *pb.GetOverviewResponse, from, to cell.Instant) *pb.GetIncidentResponse {
	v := &pb.Verdict{
		State: Kept, Headline: "No incident of late jobs is on record.",
		Lead: "No tenant missed its SLO, except because of its own jobs, a limit or a pause.",
	}
	r := &pb.GetIncidentResponse{From: stamp(from), To: stamp(to), Verdict: v}
	v.Mark = "No incident " + periodText(o.Time.AsTime(), r)

	for _, c := range o.Cells {
		if c.State == Unknown {
			v.State, v.Headline, v.Lead = Unknown,
				"Some cells did not report whether any tenant was affected.", ""
			v.Notes = append(v.Notes, "No status from "+c.Cell+": "+strings.TrimRight(c.Problem, ". ")+".")
		}
	}
	return r
}

// Report returns the response for findings with an incident. Its verdict states what happened, and
// mentions a few of the other incidents. Only the remedies come from the simulation.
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
			State: Late, Headline: x.Summary, Lead: x.Explanation,
			Mark: fmt.Sprintf("%s: %s of %s late",
				when, display.Count(x.LateJobs, "job", "jobs"), display.Tenants(worst(x), x.TenantsHarmed)),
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

	c := f.Comparison
	if c == nil {
		return r
	}

	for _, each := range c.Remedies {
		r.Remedies = append(r.Remedies, f.remedy(each))
	}

	r.Forecast, r.TrialFrom, r.TrialTo = f.Work.Forecast, stamp(f.Work.From), stamp(c.Until)
	r.Method = fmt.Sprintf("The recorded jobs from %s to %s were replayed with each mitigation in "+
		"place from the start.", f.clock(f.Work.From), f.clock(c.Until))
	if r.Forecast {
		r.Method = "This forecast of " + about(c.Until.Sub(f.Work.From)) + " assumes that each " +
			"mitigation is applied now, that the workers are healthy, and that jobs keep arriving " +
			"at the current rate."
	}

	if age := now.Sub(f.Work.From); r.Forecast && age > forecastAgeMax {
		r.Caveats = append(r.Caveats, "The forecast describes the backlog of "+about(age)+" ago.")
	}
	return r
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

	add(f.Incident.NeighbourCell != "",
		"The simulation omits the jobs of %s, so the delay may last longer.", f.Incident.NeighbourCell)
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
