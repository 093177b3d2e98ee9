package problem

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestEveryKindHasATextAndACommand(t *testing.T) {
	for number := range pb.ProblemKind_name {
		kind := pb.ProblemKind(number)
		if kind == 0 {
			continue
		}
		p := Of(kind, Warning, &pb.ProblemSubject{Cell: "a", Tenant: "o'hara; rm", JobId: "j"})
		p = Summarize(&pb.Health{Problems: []*pb.Problem{p}}).Problems[0]
		if !strings.HasSuffix(p.Summary, ".") || strings.Contains(p.Summary, "--") ||
			!strings.HasPrefix(p.Command, "fairlead ") || strings.Contains(p.Command, "o'hara") {
			t.Errorf("%v: %q, %q", kind, p.Summary, p.Command)
		}
	}
}

func TestASummaryOfManyTenantsIsShortAndWorstFirst(t *testing.T) {
	var parts []*pb.Health
	for c := range 4 {
		var s Set
		for i := range 2500 {
			tenant := fmt.Sprint("t", c, "-", i)
			failing := Of(FailingJobs, Warning, &pb.ProblemSubject{
				Tenant: tenant, Count: int64(1 + i%10),
			})
			failing.Name = fmt.Sprint("op", i%10)
			s.Add(failing)
			for range 2 {
				s.Add(Of(StalledSchedules, Warning, &pb.ProblemSubject{Tenant: tenant}))
			}
		}
		parts = append(parts, s.Part())
	}
	parts[3].Problems = append(parts[3].Problems,
		Of(Overload, Critical, &pb.ProblemSubject{Cell: "d"}))
	h := Summarize(parts...)
	var got []string
	for _, p := range h.Problems {
		got = append(got, fmt.Sprint(Label(p.Kind), " ", p.Name, " ", p.Count, " ", p.Tenants))
	}
	want := "overload  1 0,failing_jobs op9 10000 1000,failing_jobs op8 9000 1000," +
		"failing_jobs op7 8000 1000,stalled_schedules  20000 10000"
	if strings.Join(got, ",") != want || h.Omitted != 7 || proto.Size(h) > 2000 {
		t.Errorf("%q, %d omitted, %d bytes", got, h.Omitted, proto.Size(h))
	}
}

func TestPagesSeparateTheDeadlocksOfOneLane(t *testing.T) {
	all := []*pb.Problem{
		Of(Deadlocks, Warning, &pb.ProblemSubject{Tenant: "acme", JobId: "b"}),
		Of(Deadlocks, Warning, &pb.ProblemSubject{Tenant: "acme", JobId: "a"}),
	}
	first := Page(all, &pb.ListProblemsRequest{}, 1)
	second := Page(all, &pb.ListProblemsRequest{PageToken: first.NextPageToken}, 1)
	if len(second.Problems) != 1 || second.Problems[0] != all[0] || second.NextPageToken != "" {
		t.Error(first, second)
	}
}

func TestLostWorkersAreThoseThatRanTheCellsJobs(t *testing.T) {
	p := Of(LostWorkers, Warning, &pb.ProblemSubject{Cell: "a", Count: 3})
	got := Summarize(&pb.Health{Problems: []*pb.Problem{p}}).Problems[0].Summary
	if !strings.HasPrefix(got, "Workers that were running jobs of a died") {
		t.Error(got)
	}
}
