package summary

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestOverview(t *testing.T) {
	now := time.Date(2030, 12, 15, 2, 47, 0, 0, time.UTC)
	ago := func(m int) *timestamppb.Timestamp {
		return timestamppb.New(now.Add(-time.Duration(m) * time.Minute))
	}
	type cells = []*pb.GetSituationResponse
	cellWith := func(name string, late int64, end *timestamppb.Timestamp) *pb.GetSituationResponse {
		c := &pb.GetSituationResponse{Health: &pb.Health{}, Cell: &pb.CellOverview{
			Cell: name, State: Kept, Slots: 40, UsedBatch: 40, Tenants: 10, KnownSince: ago(60),
		}}
		if late > 0 {
			c.Incidents = []*pb.Incident{{
				Cell: name, StartTime: ago(15), EndTime: end, Cause: "neighbour",
				Neighbour: "hooli",
				Slots:     40, TenantsHarmed: 3, LateJobs: late, Parties: []*pb.Party{
					{Tenant: "hooli", Role: Cause, SlotsHeld: 31}, {Tenant: "acme", Role: Affected},
				},
			}}
		}
		return c
	}
	failingIn := func(name string) *pb.GetSituationResponse {
		c := cellWith(name, 0, nil)
		p := problem.Of(problem.FailingJobs, problem.Critical, &pb.ProblemSubject{
			Tenant: name, Count: 50,
		})
		p.Name, p.Total, c.Health.Problems = "mail", 50, []*pb.Problem{p}
		return c
	}
	failing, older := failingIn("a"), cellWith("a", 0, nil)
	older.Health = nil
	drained := cellWith("a", 9, nil)
	drained.Incidents[0].Cause = "budget_drained"
	silent := &pb.GetSituationResponse{Cell: &pb.CellOverview{Cell: "c", State: Unknown}}
	for name, c := range map[string]struct {
		cells cells
		state pb.VerdictState
		says  string
	}{
		"no cell":       {nil, Unknown, "no cell"},
		"full and calm": {cells{cellWith("a", 0, nil)}, Kept, "met; 40 of 40 slots are in use"},
		"silent":        {cells{cellWith("a", 0, nil), silent}, Unknown, "c does not respond"},
		"also silent": {
			cells{cellWith("a", 9, nil), silent}, Unknown, "2 problems|c does not respond",
		},
		"drained budget": {
			cells{drained}, Late, "hooli used up a shared budget; acme and 2 others miss their SLO.",
		},
		"older release": {cells{older}, Unknown, "checks are unavailable in a"},
		"failing": {
			cells{failing, failingIn("b")},
			Problem,
			"1 problem|mail is failing for a and 1 other tenant: 100 of 100 attempts failed.",
		},
		"over": {cells{cellWith("a", 9, ago(6))}, Kept, "No SLO breach for 6 min, since 02:41"},
		"the worse": {
			cells{cellWith("a", 9, nil), cellWith("b", 99, nil)},
			Late,
			"since 02:32|hooli holds 31 of 40 slots in b; acme and 2 others miss their " +
				"SLO.",
		},
	} {
		v := Overview(now, c.cells, nil).GetVerdict()
		text := v.Mark + "|" + v.Headline + "|" + strings.Join(v.Notes, "|")
		if v.State != c.state || !strings.Contains(text, c.says) {
			t.Errorf("%s: %v, %s", name, v.State, text)
		}
	}
}

func TestOnlyTenantsWithoutLateJobsCountAsMet(t *testing.T) {
	incident := func(class pb.Class) *pb.Incident {
		return &pb.Incident{
			Cell: "b", Class: class, Cause: "neighbour", NeighbourCell: "a", TenantsHarmed: 1,
			Parties: []*pb.Party{{Tenant: "acme", Role: Affected}},
		}
	}
	one := []*pb.Incident{incident(pb.Class_CLASS_INTERACTIVE)}
	flood := []*pb.Party{{Tenant: "hooli", Cell: "a", Cause: "own_volume"}}

	for name, c := range map[string]struct {
		incidents []*pb.Incident
		own       []*pb.Party
		want      string
	}{
		"a flood in another cell": {one, flood, "8 other"},
		"both classes":            {append(one, incident(pb.Class_CLASS_BATCH)), nil, "9 other"},
	} {
		v := Overview(time.Now(), []*pb.GetSituationResponse{{
			Health: &pb.Health{}, Cell: &pb.CellOverview{Cell: "b", State: Late, Tenants: 10},
			Incidents: c.incidents, OwnDoing: c.own,
		}}, nil).GetVerdict()
		if !strings.Contains(v.Kept, c.want) {
			t.Errorf("%s: %q, want %s tenants", name, v.Kept, c.want)
		}
	}
}

func TestTheStatusAdmitsDelaysThatAreNoIncident(t *testing.T) {
	for want, c := range map[string]struct {
		wait  time.Duration
		ended bool
	}{
		"The jobs start when the pause is lifted.":                {wait: time.Minute},
		"backlog to drain, or add workers if all slots are busy.": {wait: time.Minute, ended: true},
		"No job is overdue now.":                                  {},
	} {
		paused := cause.Account{
			Diagnosis: cause.Diagnosis{Cause: cause.Paused}, Facts: cause.Facts{Ended: c.ended},
		}
		v := Overview(time.Now(), []*pb.GetSituationResponse{{
			Health: &pb.Health{}, Cell: &pb.CellOverview{Cell: "a", State: Kept, Slots: 12},
			OwnDoing: []*pb.Party{{
				Tenant: "acme", WaitNow: durationpb.New(c.wait), Delay: problem.DelayTo(paused, true),
			}},
		}}, nil).GetVerdict()

		tense := "are"
		if c.wait == 0 {
			tense = "were"
		}
		if !strings.HasSuffix(v.Mark, "except for acme") || !strings.HasSuffix(v.Lead, want) ||
			v.Headline != "Jobs of acme "+tense+" late; 0 of 12 slots are in use." {
			t.Errorf("got %v, want a lead that ends with %q", v, want)
		}
	}
}

func TestOneMissingOperationDoesNotStandForAll(t *testing.T) {
	for other, want := range map[string]string{
		"": "mail", "mail": "mail", "pdf": "mail and other operations",
	} {
		x := &pb.Incident{Cell: "a", Cause: "no_worker", Parties: []*pb.Party{
			{Role: Affected, Unoffered: "mail"}, {Role: Affected, Unoffered: other},
		}}
		if got := headline(x, false); got != "No worker in a runs "+want {
			t.Errorf("beside %q: %q, want %q", other, got, want)
		}
	}
}

func TestNamesAreQuotedInCommands(t *testing.T) {
	m := &pb.Remedy{}
	update(m, "auth0|o'hara", "weight", 2)
	update(m, "-x", "weight", 2)
	want := `fairlead tenant update 'auth0|o'\''hara' --weight 2
fairlead tenant update --weight 2 -- -x`
	if got := strings.Join(m.Commands, "\n"); got != want {
		t.Error(got)
	}
}

func TestOtherTenantsAreNotCalledWellWhileOneIsOverdue(t *testing.T) {
	for wait, well := range map[time.Duration]bool{time.Second: true, 13 * time.Second: false} {
		v := Overview(began.Time(), []*pb.GetSituationResponse{{
			Health: &pb.Health{}, Cell: &pb.CellOverview{Cell: "cell-a", State: Late, Tenants: 10},
			Incidents: []*pb.Incident{overload()},
			Nearest: []*pb.Party{{
				WaitNow: durationpb.New(wait), Promised: durationpb.New(5 * time.Second),
			}},
		}}, nil).GetVerdict()

		if (v.Kept != "") != well {
			t.Errorf("after %v: %v", wait, v)
		}
	}
}

func TestTheLastIncidentCountsThoseThatOverlap(t *testing.T) {
	last := &pb.Incident{StartTime: stamp(began), EndTime: stamp(began.Add(time.Minute))}
	for end, overlaps := range map[time.Duration]bool{-time.Second: false, time.Second: true} {
		got := LastIncident([]*pb.Incident{last, {EndTime: stamp(began.Add(end))}})
		if strings.Contains(got, "1 other incident") != overlaps {
			t.Errorf("beside one that ended after %v: %s", end, got)
		}
	}
}

func TestAnOverdueJobIsAdmittedBeforeItsSLOIsBreached(t *testing.T) {
	for wait, want := range map[time.Duration]string{
		time.Second:      "No tenant waits longer than its SLO allows.",
		17 * time.Second: "A job of acme has waited 17 s against a target of 5 s, but",
	} {
		v := Overview(began.Time(), []*pb.GetSituationResponse{{
			Health: &pb.Health{}, Cell: &pb.CellOverview{Cell: "cell-a", State: Kept},
			Nearest: []*pb.Party{{Tenant: "globex", Promised: durationpb.New(time.Minute)}, {
				Tenant: "acme", WaitNow: durationpb.New(wait),
				Promised: durationpb.New(5 * time.Second),
			}},
		}}, nil).GetVerdict()

		if v.State != Kept || !strings.HasPrefix(v.Lead, want) {
			t.Errorf("after %v: %v", wait, v)
		}
	}
}
