package summary

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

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
	failing := failingIn("a")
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
			cells{drained}, Late, "9 jobs of acme and 2 other tenants missed the SLO.",
		},
		"failing": {
			cells{failing, failingIn("b")},
			Problem,
			"1 problem|mail is failing for a and 1 other tenant: 100 of 100 attempts failed.",
		},
		"over": {cells{cellWith("a", 9, ago(6))}, Kept, "No SLO breach for 6 min, since 02:41"},
		"the worse": {
			cells{cellWith("a", 9, nil), cellWith("b", 99, nil)},
			Late,
			"1 problem|108 jobs of acme and 4 other tenants missed the SLO.", // acme is in both
		},
	} {
		v := Overview(now, c.cells, nil).GetVerdict()
		text := v.Mark + "|" + v.Headline + "|" + strings.Join(v.Notes, "|")
		if v.State != c.state || !strings.Contains(text, c.says) {
			t.Errorf("%s: %v, %s", name, v.State, text)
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

func TestTheLastIncidentCountsThoseThatOverlap(t *testing.T) {
	last := &pb.Incident{StartTime: stamp(began), EndTime: stamp(began.Add(time.Minute))}
	for end, overlaps := range map[time.Duration]bool{-time.Second: false, time.Second: true} {
		got := LastIncident([]*pb.Incident{last, {EndTime: stamp(began.Add(end))}})
		if strings.Contains(got, "1 other incident") != overlaps {
			t.Errorf("beside one that ended after %v: %s", end, got)
		}
	}
}

func TestATenantsOwnWorkerIsNotDenied(t *testing.T) {
	c := sharingCell("a").withoutWorkers()
	c.Cell.Workers = 1 // it has none of the cell's slots

	if got := overviewOf(c).Verdict.Headline; strings.Contains(got, "no worker") {
		t.Error(got)
	}
}
