package statuscmd

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/tally"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func bundled(t *testing.T, resp proto.Message) string {
	t.Helper()
	answer := func(context.Context, int) (proto.Message, error) { return resp, nil }
	files, err := fetchResponse("", answer, 0)(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return string(files[""])
}

func overviewOf(p *pb.Problem) *pb.GetOverviewResponse {
	return &pb.GetOverviewResponse{
		Verdict: &pb.Verdict{Headline: p.Summary, Lead: p.Detail, Notes: []string{p.Summary}},
		Health:  &pb.Health{Problems: []*pb.Problem{p}}, Conditions: []*pb.Problem{proto.CloneOf(p)},
	}
}

func TestBundleHasNoTenantText(t *testing.T) {
	const declined = "card 4111111111111111 of jane@hush.example declined"
	long := "no user '" + strings.Repeat("hush ", 100) + "'"
	withDetail := func(detail string) proto.Message {
		return overviewOf(&pb.Problem{Detail: detail, Subjects: []*pb.ProblemSubject{{Detail: detail}}})
	}

	key := cause.ConcurrencyKey.String()
	census := &pb.TenantCensus{Active: 9, Groups: []*pb.TenantGroup{{
		Reason: key, Tenants: 9, ConcurrencyKey: "a hush",
		Examples: []*pb.ProblemSubject{{Tenant: "acme"}},
	}}}
	waiting := overviewOf(problem.OfCensus(census, 0)[0])
	waiting.Census, waiting.Conditions[0].Obstacle = census, &pb.Obstacle{Reason: key, Name: "hush"}

	for name, c := range map[string]struct {
		resp proto.Message
		kept string
	}{
		"a change": {&pb.GetOverviewResponse{
			RecentChanges: []*pb.RecentChange{{Text: `the key hush revoked the key "a hush"`}},
			Conditions:    []*pb.Problem{{Changes: []string{"At 12:00, the key hush lifted the hold."}}},
		}, "the key <text> revoked the key <text>"},
		"a frequent error": {&pb.GetStatusResponse{Failures: []*pb.FailureCount{
			{Error: declined, Pattern: cell.FailurePattern(declined)},
		}}, "card <n> of <email> declined"},
		"a rejection": {&pb.GetStatusResponse{Refusals: []*pb.RefusalCount{
			{Message: fmt.Sprintf("idempotency key %q was already used", `a"hush"b`)},
		}}, "idempotency key <text> was already used"},
		"a problem":         {withDetail(declined), "card <n> of <email> declined"},
		"a shortened error": {withDetail(tally.Shorten(long)), "<text>"},
		"a cut error":       {withDetail(display.Cut(long, 200)), "<text>"},
		"a concurrency key": {waiting, "acme and 8 others wait for the concurrency key <text>."},
		"a display name": {
			&pb.ListTenantsResponse{Tenants: []*pb.Tenant{{Id: "acme", DisplayName: "hush"}}}, "acme",
		},
		"an audit record": {&pb.ListAuditResponse{Records: []*pb.AuditRecord{
			{Detail: `description="a\"hush" weight=2 display_name="hush...`},
		}}, "weight=2"},
	} {
		got := bundled(t, c.resp)
		if strings.Contains(got, "hush") || strings.Contains(got, "4111") ||
			!strings.Contains(got, c.kept) {
			t.Errorf("%s: want %q and no tenant's text in %s", name, c.kept, got)
		}
	}
}
