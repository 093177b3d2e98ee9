package summary

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const began = cell.Instant(500_000 * time.Hour)

func TestMissingHistoryIsNotReportedAsHealthy(t *testing.T) {
	for _, c := range []struct {
		missing        time.Duration
		off, witnessed bool
		want           pb.VerdictState
	}{
		{want: Kept},
		{missing: 5 * time.Second, want: Kept},
		{missing: time.Hour, want: Unknown},
		{off: true, want: Unknown},
		{off: true, witnessed: true, want: Kept},
	} {
		o := &replay.Observed{From: began, To: began.Add(time.Hour), Missing: c.missing}
		none := NoIncident(&pb.GetOverviewResponse{}, o.From, o.To)
		(&Findings{Observed: o, RecorderOff: c.off}).Qualify(none, c.witnessed)
		if none.Verdict.State != c.want || (len(none.Caveats) > 0) != (c.off || c.missing > 0) {
			t.Errorf("%+v: %v", c, none)
		}
	}
}

func TestAReportWithoutAnIncidentMentionsAProblem(t *testing.T) {
	o := &pb.GetOverviewResponse{Verdict: &pb.Verdict{State: Problem, Headline: "sync is failing."}}
	text := NoIncident(o, began, began.Add(time.Hour)).Verdict.String()
	if strings.Contains(text, "No tenant was affected") || !strings.Contains(text, "sync is failing") {
		t.Errorf("the report is %s", text)
	}
}

func TestAPastSlowdownNeedsNoLimit(t *testing.T) {
	x := &pb.Incident{EndTime: stamp(began), Delay: &pb.DelayAccount{Reason: "slow_operation"}}
	if got := advice(x, false); !strings.Contains(got, "is over") {
		t.Errorf("the advice is %q", got)
	}
}

func TestTheLaneThatHeldTheSlotsIsExplained(t *testing.T) {
	lane := func(tenant cell.TenantID, run time.Duration, held float32) *replay.Lane {
		return &replay.Lane{
			ID: cell.Lane{Tenant: tenant}, Run: run, Held: replay.Series{held},
			Objective: tenancy.Objective{Within: time.Minute}, Overdue: &replay.Series{1},
			FirstLate: began, LastLate: began,
		}
	}
	f := &Findings{Observed: &replay.Observed{Lanes: []*replay.Lane{
		lane("hooli", time.Second, 0.01), lane("hooli", time.Hour, 8),
	}}}
	f.Neighbour, f.Affected = "hooli", []*replay.Lane{lane("acme", time.Second, 0)}
	if x := f.Recorded(); len(x.Parties) != 2 || !strings.Contains(x.Explanation, "up to 1 h") {
		t.Error(x)
	}
}

func TestSlotsComeBeforeTheyAreTaken(t *testing.T) {
	var series []*pb.SlotsHeld
	for i, slots := range []float64{0, 0, 7, 8, 8} {
		at := stamp(began.Add(time.Duration(i) * time.Second))
		series = append(series, &pb.SlotsHeld{StartTime: at, Slots: slots, Cause: slots})
	}
	f := &Findings{Incident: &pb.Incident{}}
	f.addTimeline(series)
	if e := f.Incident.Events; len(e) != 2 || !strings.Contains(e[0].Text, "from 0 to 8 slots") {
		t.Error(e)
	}
}

// A backlog can outlast its incident, as its tenant's own.
func TestAPastIncidentDoesNotSayThatItsBacklogIsGone(t *testing.T) {
	x := overload()
	x.EndTime, x.LateJobs = stamp(began.Add(25*time.Second)), 556
	describe(x, false)

	if !strings.HasSuffix(x.Summary, "started late or were overdue in an incident of 25 s.") ||
		strings.Contains(x.Events[1].Text, "last late job") {
		t.Error(x.Summary, x.Events)
	}
}

// Without live workers, nothing shows whether the cell used to share them.
func TestSlotsMayBeAPartOfSharedWorkers(t *testing.T) {
	for workers, want := range map[int64]string{
		0: "a's part of the workers goes from 9 to 8 slots.",
		2: "a goes from 9 to 8 slots.",
	} {
		f := &Findings{Cell: "a", Incident: &pb.Incident{}}
		f.Current = &pb.CellOverview{Workers: workers}
		f.addTimeline([]*pb.SlotsHeld{{Slots: 9}, {Slots: 8}, {Slots: 8}})
		if e := f.Incident.Events; len(e) != 1 || e[0].Text != want {
			t.Errorf("with %d workers: got %v, want %q", workers, e, want)
		}
	}
}
