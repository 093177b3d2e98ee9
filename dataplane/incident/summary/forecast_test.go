package summary

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/history/scene"
	"github.com/fairlead/fairlead/cell/sim/remedy"
	"github.com/fairlead/fairlead/cell/sim/replay"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func overload() *pb.Incident {
	return &pb.Incident{Cell: "cell-a", Cause: "too_few_workers", StartTime: stamp(began)}
}

// forecastOfOverload has jobs that are all late already, and that six more workers would finish.
func forecastOfOverload() *Findings {
	nothing := &remedy.Remedy{Overdue: 1000}
	workers := &remedy.Remedy{Kind: remedy.Workers, Workers: 6, Helps: true}
	workers.Kept = began.Add(20 * time.Second)

	f := &Findings{
		Cell: "cell-a", Incident: overload(), Observed: &replay.Observed{},
		Comparison: &remedy.Comparison{Nothing: nothing, Remedies: []*remedy.Remedy{workers, nothing}},
	}
	f.Scene = &scene.Scene{Time: began}
	f.Work = &replay.Work{Forecast: true, From: began}
	return f
}

func TestTheVerdictDoesNotDependOnTheSimulation(t *testing.T) {
	for name, change := range map[string]func(*Findings){
		"workers end the incident": func(*Findings) {},
		"they would have helped":   func(f *Findings) { f.Work.Forecast = false },
		"it ends by itself": func(f *Findings) {
			f.Comparison.Nothing.Kept = began.Add(time.Minute)
			slices.Reverse(f.Comparison.Remedies)
		},
	} {
		f := forecastOfOverload()
		f.Incident.Summary = "Jobs are late."
		change(f)
		simulated := f.Report(began).Verdict

		f.Comparison = nil
		if !proto.Equal(simulated, f.Report(began).Verdict) ||
			simulated.Headline != f.Incident.Summary {
			t.Errorf("%s: %v", name, simulated)
		}
	}
}

func TestAForecastStatesItsLimits(t *testing.T) {
	f := forecastOfOverload()
	if got := f.Report(began).Caveats; len(got) > 0 {
		t.Error(got)
	}

	f.Incident.NeighbourCell = "cell-b"
	got := strings.Join(f.Report(began.Add(time.Minute)).Caveats, " ")
	if !strings.Contains(got, "cell-b") || !strings.Contains(got, "1 min ago") {
		t.Error(got)
	}
}

func TestAMitigationShowsItsPrice(t *testing.T) {
	f := forecastOfOverload()
	f.Neighbour, f.Comparison.Nothing.LateFlood = "hooli", 10
	r := f.Comparison.Remedies[0]
	r.LateFlood, r.LateEveryday, r.LateOthers = 17, 2, 3

	const want = "7 in hooli's backlog, 2 of hooli's other jobs, 3 of other tenants"
	if got := f.remedy(r).Detail; !strings.Contains(got, want) {
		t.Error(got)
	}
}

func TestAForecastIsNotCalledARecording(t *testing.T) {
	if got := forecastOfOverload().Report(began).Method; strings.Contains(got, "recorded") {
		t.Error(got)
	}
}

func TestALongerOverdueTimeIsNotCalledARemainder(t *testing.T) {
	f := forecastOfOverload()
	f.Comparison.Nothing.Late = 15

	got := f.whyNot(&remedy.Remedy{Late: 13, Overdue: 1080})
	if !strings.Contains(got, "overdue time is 108 %") {
		t.Error(got)
	}
}

func TestAnIncidentWithinOneMinuteHasOneTime(t *testing.T) {
	for length, want := range map[time.Duration]string{
		25 * time.Second: "At 08:00:", time.Minute: "From 08:00 to 08:01:",
	} {
		f := forecastOfOverload()
		f.Scene.Time, f.Incident.EndTime = began.Add(time.Hour), stamp(began.Add(length))
		if got := f.Report(f.Scene.Time).Verdict.Mark; !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestFlagsAreOfferedOnlyIfTheySelectAnotherIncident(t *testing.T) {
	for want, other := range map[string]*pb.Incident{
		"Other incident in cell-a:":             {Cell: "cell-a"},
		"Other incident (--cell cell-b):":       {Cell: "cell-b"},
		"Other incident (--cell cell-a --until": {Cell: "cell-a", EndTime: stamp(began)},
	} {
		got := forecastOfOverload().Report(began, other).Verdict.Notes[0]
		if !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
