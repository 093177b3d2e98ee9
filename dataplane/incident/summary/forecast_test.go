package summary

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/history/scene"
	"github.com/fairlead/fairlead/cell/sim/remedy"
	"github.com/fairlead/fairlead/cell/sim/replay"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func overload() *pb.Incident {
	return &pb.Incident{Cell: "cell-a", Cause: "too_few_workers", StartTime: stamp(began)}
}

// forecastOfOverload has jobs that are all late already, and that six more workers would finish.
func forecastOfOverload() *Findings {
	nothing := &remedy.Remedy{Outcome: remedy.Outcome{Overdue: 1000}}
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

func TestAForecastIsRecommendedOnlyWhileItIsCurrent(t *testing.T) {
	for age, want := range map[time.Duration]string{
		time.Second: "Start 6 more workers in cell-a: SLOs are met again after about 20 s.",
		time.Minute: advice(overload(), false),
	} {
		if got := forecastOfOverload().Report(began.Add(age)).Verdict.Headline; got != want {
			t.Errorf("after %v: got %q, want %q", age, got, want)
		}
	}
}

func TestNoMitigationIsRecommendedOnceTheCauseHasEnded(t *testing.T) {
	for _, ended := range []bool{false, true} {
		f := forecastOfOverload()
		f.Incident.Delay = problem.DelayTo(cause.Account{
			Diagnosis: cause.Diagnosis{Cause: cause.WorkersLost}, Facts: cause.Facts{Ended: ended},
		}, true)

		if r := f.Report(began); (problem.Recommended(r) == nil) != ended {
			t.Errorf("ended %t: %v", ended, r.Verdict)
		}
	}
}

func TestNoRecoveryIsPromisedWhileAnotherCellHoldsTheSlots(t *testing.T) {
	f := forecastOfOverload()
	f.Incident.Cause = "neighbour"
	f.Incident.NeighbourCell = "cell-b"

	if got, want := f.Report(began).Verdict.Headline, advice(f.Incident, false); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAnIneffectiveMitigationDeniesNoLateJob(t *testing.T) {
	f := forecastOfOverload()
	for late, want := range map[int64]string{0: "already overdue", 5: "5 more late jobs"} {
		got := f.whyNot(&remedy.Remedy{Outcome: remedy.Outcome{Late: late, Overdue: 1000}})
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAdviceNamesOnlyACellWithABacklog(t *testing.T) {
	for _, waiting := range []int64{0, 7} {
		v := Overview(began.Time(), []*pb.GetSituationResponse{{
			Health: &pb.Health{}, Incidents: []*pb.Incident{overload()},
			Cell: &pb.CellOverview{Cell: "cell-a", State: Late, Waiting: waiting},
		}}, nil).Verdict

		if strings.Contains(v.Lead, "cell-a") != (waiting > 0) {
			t.Errorf("with %d waiting jobs: %s", waiting, v.Lead)
		}
	}
}

func TestAPastIncidentGivesNoOrder(t *testing.T) {
	const want = "In hindsight, the best mitigation was to start 6 more workers"

	f := forecastOfOverload()
	f.Work.Forecast, f.Incident.EndTime = false, stamp(began)
	r := f.Report(began)
	if !strings.HasPrefix(r.Verdict.Headline, want) || problem.Recommended(r) != nil {
		t.Error(r.Verdict)
	}
}

func TestAForecastIsNotCalledARecording(t *testing.T) {
	if got := forecastOfOverload().Report(began).Method; strings.Contains(got, "recorded") {
		t.Error(got)
	}
}

func TestAdviceInAnOutageStatesItsScope(t *testing.T) {
	for name, want := range map[string]bool{"no_worker": true, "fault": true, "neighbour": false} {
		f := forecastOfOverload()
		f.Incident.Cause, f.Comparison.Operation = name, "mail"

		notes := strings.Join(f.Report(began).Verdict.Notes, " ")
		if strings.Contains(notes, "covers mail in cell-a") != want {
			t.Errorf("%s: the notes are %q", name, notes)
		}
	}
}

func TestDeadWorkersAreNotSaidToNeedNoAction(t *testing.T) {
	f := forecastOfOverload()
	f.Incident.Cause = "fault"
	f.Comparison.Nothing.Kept = began.Add(time.Minute)
	f.Comparison.Remedies = []*remedy.Remedy{f.Comparison.Nothing}

	if got := f.Report(began).Verdict.Headline; !strings.HasPrefix(got, "If the present workers") {
		t.Error(got)
	}
}

// A backlog also vanishes when its jobs expire, and a crash loop has pauses.
func TestAdviceDoesNotDismissMissingWorkers(t *testing.T) {
	for _, name := range []string{"no_worker", "workers_lost", "too_few_workers"} {
		got := advice(&pb.Incident{Cell: "cell-a", Cause: name}, true)
		if strings.Contains(got, "no action") || !strings.Contains(got, "workers") {
			t.Errorf("%s: %q", name, got)
		}
	}

	var between cause.Account
	between.Cause, between.Facts.Ended = cause.Fault, true
	if got := between.Mitigation("cell-a"); !strings.Contains(got, "crashes") {
		t.Errorf("between two crashes: %q", got)
	}
}

func TestALongerOverdueTimeIsNotCalledARemainder(t *testing.T) {
	f := forecastOfOverload()
	f.Comparison.Nothing.Late = 15

	got := f.whyNot(&remedy.Remedy{Outcome: remedy.Outcome{Late: 13, Overdue: 1080}})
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

func TestWorkersInHindsightAreCalledAnEstimate(t *testing.T) {
	for _, forecast := range []bool{false, true} {
		f := forecastOfOverload()
		f.Work.Forecast = forecast

		notes := strings.Join(f.Report(began).Verdict.Notes, " ")
		if strings.Contains(notes, "is an estimate") == forecast {
			t.Errorf("forecast %t: the notes are %q", forecast, notes)
		}
	}
}

// problem.Recommended recognizes the mitigation by its title at the start of the headline.
func TestEveryHeadlineThatRecommendsAMitigationIsRecognized(t *testing.T) {
	for name, change := range map[string]func(*Findings){
		"it ends the incident": func(*Findings) {},
		"it only helps":        func(f *Findings) { f.Comparison.Remedies[0].Kept = 0 },
		"it would have helped": func(f *Findings) { f.Work.Forecast = false },
	} {
		f := forecastOfOverload()
		change(f)
		if r := f.Report(began); problem.Recommended(r) != r.Remedies[0] {
			t.Errorf("%s: %q names no mitigation", name, r.Verdict.Headline)
		}
	}
}
