package incidentview

import (
	"fmt"
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestABriefStatusFitsAndSaysWhatItOmits(t *testing.T) {
	o := &pb.GetOverviewResponse{
		Verdict: &pb.Verdict{Notes: []string{"A note."}}, Workers: &pb.WorkerSummary{Summary: "Workers."},
	}
	for n := range 40 {
		o.Conditions = append(o.Conditions, &pb.Problem{
			Summary: fmt.Sprint("Condition ", n, "."), Detail: strings.Repeat("Detail. ", 15),
			Command: fmt.Sprint("fairlead next ", n),
		})
		o.Backlogs = append(o.Backlogs, &pb.Party{Tenant: fmt.Sprint("t", n), Overdue: 1})

		style := Style{Width: 80}
		got := style.Brief(o)
		if strings.Count(got, "\n") > briefLinesMax || !strings.Contains(got, "Next: fairlead next 0\n") ||
			!strings.Contains(got, "Workers.") {
			t.Fatalf("with %d conditions:\n%s", n+1, got)
		}

		complete := strings.Contains(got, o.Conditions[n].Command+"\n") && strings.Contains(got, "A note.")
		if complete == strings.Contains(got, "-o wide") || (n < 3 && got != style.Health(o)) {
			t.Fatalf("with %d conditions:\n%s", n+1, got)
		}
	}
}

func TestABriefStatusKeepsTheCommandsOfCriticalConditions(t *testing.T) {
	o := &pb.GetOverviewResponse{Workers: &pb.WorkerSummary{Summary: "Workers."}}
	for n := range 10 {
		o.Conditions = append(o.Conditions, &pb.Problem{
			Summary: "A condition.", Detail: "A detail.", Command: fmt.Sprint("fairlead next ", n),
			Severity: pb.Severity_SEVERITY_WARNING,
		})
	}
	o.Conditions[9].Severity = pb.Severity_SEVERITY_CRITICAL

	got := Style{Width: 80}.Brief(o)
	if !strings.Contains(got, "next 9\n") || !strings.Contains(got, "-o wide") {
		t.Error(got)
	}
}
