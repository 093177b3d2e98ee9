package summary

import (
	"testing"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// overviewOfRejected returns the overview of a cell in which one tenant cannot submit.
func overviewOfRejected(active int64, g *pb.TenantGroup, own ...*pb.Problem) *pb.GetOverviewResponse {
	g.Rejected, g.Tenants = true, 1
	return Overview(time.Unix(1e9, 0), []*pb.GetSituationResponse{{
		Cell:   &pb.CellOverview{Cell: "a", State: Kept, Slots: 8, Tenants: active},
		Census: &pb.TenantCensus{Active: active, Groups: []*pb.TenantGroup{g}},
		Health: &pb.Health{Problems: own},
	}}, nil)
}

func TestOnlyRejectionsAtALimitAreANote(t *testing.T) {
	for name, c := range map[string]struct {
		blocked  string
		ownLimit bool
		want     pb.VerdictState
	}{
		"acme floods":                    {"acme", true, Kept},
		"acme's jobs are all invalid":    {"acme", false, Problem},
		"another tenant has a few typos": {"globex", false, Kept},
	} {
		p := problem.Of(problem.Rejections, problem.Warning,
			&pb.ProblemSubject{Tenant: "acme", Count: 500})
		g := &pb.TenantGroup{OwnLimit: c.ownLimit, Examples: []*pb.ProblemSubject{{Tenant: c.blocked}}}

		if v := overviewOfRejected(5, g, p).GetVerdict(); v.GetState() != c.want {
			t.Errorf("%s: the status is %v, want %v", name, v, c.want)
		}
	}
}

// Programs read rejections and floods from these fields, whatever the status.
func TestAGreenOverviewStillListsItsNotesAsProblems(t *testing.T) {
	for _, kind := range []pb.ProblemKind{problem.Rejections, problem.OperationFloods} {
		p := problem.Of(kind, problem.Warning, &pb.ProblemSubject{Tenant: "acme", Count: 500})
		o := overviewOfRejected(5, &pb.TenantGroup{OwnLimit: true}, p)

		green := o.Verdict.State == Kept && len(o.Conditions) == 1
		if !green || len(o.Health.Problems) != 1 || len(o.Cells[0].Problems) != 1 {
			t.Errorf("%v: want a green status, a note and the problem, got %v", kind, o)
		}
	}
}

func TestTheOnlyTenantsExhaustedQuotaIsNotGreen(t *testing.T) {
	for _, c := range []struct {
		reason string
		active int64
		want   pb.VerdictState
	}{{"QUOTA", 1, Problem}, {"QUOTA", 2, Kept}, {"SUBMIT_RATE", 1, Kept}} {
		acme := &pb.ProblemSubject{Tenant: "acme", Count: 500}
		g := &pb.TenantGroup{Reason: c.reason, OwnLimit: true, Examples: []*pb.ProblemSubject{acme}}

		o := overviewOfRejected(c.active, g, problem.Of(problem.Rejections, problem.Warning, acme))
		if o.Verdict.State != c.want {
			t.Errorf("%+v: the status is %v", c, o.Verdict)
		}
	}
}

func TestSubmissionsWithoutATenantAreNotCalledOneTenant(t *testing.T) {
	g := &pb.TenantGroup{Reason: "TENANT_MISSING", Examples: []*pb.ProblemSubject{{}}}

	const want = "Submissions that name no valid tenant are rejected with TENANT_MISSING."
	if got := overviewOfRejected(1, g).GetVerdict().GetHeadline(); got != want {
		t.Errorf("the headline is %q, want %q", got, want)
	}
}
