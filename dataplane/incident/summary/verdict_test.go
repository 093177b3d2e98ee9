package summary

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// Programs read the fields in this file, which no screen shows.

func TestAGreenVerdictHasANoteForEachProblem(t *testing.T) {
	rejected := problem.Of(problem.Rejections, problem.Warning,
		&pb.ProblemSubject{Tenant: "acme", Count: 500})
	failing := problem.Of(problem.FailingJobs, problem.Warning,
		&pb.ProblemSubject{Tenant: "globex", Count: 50})
	failing.Name, failing.Total, failing.Isolated = "mail", 50, true
	past := &pb.Incident{StartTime: stamp(began), EndTime: stamp(began.Add(time.Minute))}

	o := Overview(began.Add(time.Hour).Time(), []*pb.GetSituationResponse{{
		Cell:      &pb.CellOverview{Cell: "a", State: Kept, Slots: 8, Tenants: 5},
		Health:    &pb.Health{Problems: []*pb.Problem{rejected, failing}},
		Incidents: []*pb.Incident{past},
	}}, nil)

	want := []string{
		o.Health.Problems[0].Summary,
		o.Health.Problems[1].Summary + " For details, run: " + problem.ListCommand(failing),
		LastIncident(o.Past),
	}
	if v := o.Verdict; v.State != Kept || !slices.Equal(v.Notes, want) {
		t.Errorf("got %v, want a green status with the notes %q", v, want)
	}
	if got := problem.ScreenNotes(o); !slices.Equal(got, want[2:]) {
		t.Errorf("beside the conditions, a screen has the notes %q", got)
	}
}

func TestOnlyTenantsWithoutLateJobsCountAsMet(t *testing.T) {
	type situation = pb.GetSituationResponse
	overdue := func(tenant string) []*pb.Party {
		return []*pb.Party{{
			Tenant: tenant, Overdue: 1,
			WaitNow: durationpb.New(time.Minute), Promised: durationpb.New(time.Second),
		}}
	}
	incident := func(class pb.Class) *pb.Incident {
		return &pb.Incident{
			Cell: "b", Class: class, Cause: "neighbour", NeighbourCell: "a", TenantsHarmed: 1,
			Parties: []*pb.Party{{Tenant: "acme", Role: Affected}},
		}
	}
	unserved := problem.Of(problem.NoWorker, problem.Warning, &pb.ProblemSubject{Tenant: "acme"})

	for name, c := range map[string]struct {
		change func(*situation)
		want   string
	}{
		"one victim": {func(*situation) {}, "SLOs are met for 19 other tenants."},
		"both classes": {
			func(s *situation) { s.Incidents = append(s.Incidents, incident(pb.Class_CLASS_BATCH)) },
			"SLOs are met for 19 other tenants.",
		},
		"a flood": {
			func(s *situation) { s.OwnDoing = overdue("hooli") },
			"SLOs are met for 18 other tenants.",
		},
		"a flood that has just become late": {
			func(s *situation) { s.Backlogs = overdue("hooli") },
			"SLOs are met for 18 other tenants.",
		},
		"more floods than are listed": {
			func(s *situation) { s.OwnDoing = slices.Repeat(overdue("hooli"), listedMax) }, "",
		},
		"another victim":   {func(s *situation) { s.Nearest = overdue("globex") }, ""},
		"no worker at all": {func(s *situation) { s.Cell.Workers = 0 }, ""},
		"no worker of one kind": {
			func(s *situation) { s.Health.Problems = []*pb.Problem{unserved} }, "",
		},
		"no incident": {func(s *situation) { s.Incidents = nil }, ""},
	} {
		s := &situation{
			Health: &pb.Health{}, Incidents: []*pb.Incident{incident(pb.Class_CLASS_INTERACTIVE)},
			Cell: &pb.CellOverview{Cell: "b", State: Late, Tenants: 20, Workers: 1, Slots: 8},
		}
		c.change(s)

		if got := Overview(began.Time(), []*situation{s}, nil).Verdict.Kept; got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAGreenVerdictAdmitsLateJobs(t *testing.T) {
	acme := func(wait time.Duration) []*pb.Party {
		return []*pb.Party{{
			Tenant: "acme", WaitNow: durationpb.New(wait), Promised: durationpb.New(5 * time.Second),
			Delay: problem.DelayTo(cause.Of(cause.Paused), true),
		}}
	}

	for want, s := range map[string]*pb.GetSituationResponse{
		"No tenant waits longer than its SLO allows.":       {Nearest: acme(time.Second)},
		"A job of acme has waited 17 s against a target of": {Nearest: acme(17 * time.Second)},
		"acme is delayed: ":  {OwnDoing: acme(time.Minute)},
		"acme was delayed: ": {OwnDoing: acme(0)},
		"A job of acme has waited 9 s against a target of": {Backlogs: acme(9 * time.Second)},
	} {
		s.Health, s.Cell = &pb.Health{}, &pb.CellOverview{Cell: "a", State: Kept, Slots: 12}

		v := Overview(began.Time(), []*pb.GetSituationResponse{s}, nil).Verdict
		if v.State != Kept || !strings.HasPrefix(v.Lead, want) {
			t.Errorf("got %v, want a lead that begins with %q", v, want)
		}
	}
}

func TestTheHeadlineIsTheFirstProblemAndNotItsEffect(t *testing.T) {
	o := overviewOf(sharingCell("a").problem(problem.FailingJobs, problem.Warning, "mail").
		failures("mail", 92, 100, 1).late(problem.Warning, "budget", "mail").incident("budget_drained"))

	if v := o.Verdict; !strings.Contains(v.Headline, "92 of 100 attempts") || v.State != Late {
		t.Errorf("got %v", v)
	}
}

func TestAHoldComesBeforeWhatItStops(t *testing.T) {
	o := overviewOf(sharingCell("a").problem(problem.NoWorker, problem.Warning, "mail").
		problem(problem.OnHold, problem.Critical, ""))

	if first := o.Conditions[0]; first.Kind != problem.OnHold || o.Verdict.Headline != first.Summary {
		t.Errorf("got %v", o.Conditions)
	}
}

func TestAMisspelledJobHidesNoCriticalProblem(t *testing.T) {
	o := overviewOf(sharingCell("a").problem(problem.NoWorker, problem.Warning, "mial").
		problem(problem.FailingJobs, problem.Critical, "mail").failures("mail", 100, 100, 1))

	if v := o.Verdict; !strings.Contains(v.Headline, "100 of 100 attempts") {
		t.Errorf("got %v", v)
	}
}
