package statuscmd

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestOnePauseIsOneFinding(t *testing.T) {
	late := func(reason, operation string) *pb.Party {
		return &pb.Party{Delay: &pb.DelayAccount{Reason: reason, Operation: operation}}
	}
	groups := groupParties([]*pb.Party{
		late("operation_paused", "mail"), late("running_cap", ""), late("running_cap", ""),
		late("operation_paused", "pdf"), late("operation_paused", "mail"),
	}, false)
	if len(groups) != 4 || len(groups[0]) != 2 {
		t.Errorf("got %v, want four groups, with both lanes of mail in the first", groups)
	}
}

func TestAnOutageHasTheFiguresOfTheStatus(t *testing.T) {
	failing := func(summary string) []*pb.Problem {
		return []*pb.Problem{{Kind: problem.FailingJobs, Name: "mail", Summary: summary}}
	}
	o := &pb.GetOverviewResponse{
		Health:  &pb.Health{Problems: failing("518 of 2,321")},
		Workers: &pb.WorkerSummary{}, Conditions: failing("161 of 177"),
	}

	x := explainer{s: &cli.Session{Out: &output.Printer{Format: output.FormatTable}}}
	x.addOverviewOf("mail", o)
	if len(x.Problems) != 1 || x.Problems[0].Summary != "161 of 177" {
		t.Errorf("got %+v, want the last minute's figures", x.Problems)
	}
}

func TestWaitingJobsAreNotSaidToBeOnTime(t *testing.T) {
	for waiting, want := range map[int64]string{0: "No job is late", 44: "44 jobs are waiting"} {
		o := &pb.GetOverviewResponse{Cells: []*pb.CellOverview{{Waiting: waiting}, {}}}
		if got := waitingText(o); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAProblemAndAFindingKeepTheirOwnCommands(t *testing.T) {
	const list, resume = "fairlead job list", "fairlead operation resume pdf"

	var x explainer
	x.add(finding{Reason: "probation", operation: "pdf", Command: list})
	x.addProblems(&pb.Health{Problems: []*pb.Problem{
		{Kind: problem.Throttled, Name: "pdf", Command: resume},
	}})
	if x.Findings[0].Command != list || len(x.Problems) != 1 || x.Problems[0].Command != resume {
		t.Errorf("got %+v and %+v", x.Findings, x.Problems)
	}
}

func TestAJobWithoutAWorkerNamesItsOwnOperation(t *testing.T) {
	lane := cause.Account{Cause: cause.NoWorker, Operation: "pdf"}
	if got := jobAccount("mail", cause.NoWorker, lane).Text(); got != "no worker offered mail" {
		t.Error(got)
	}
}

func TestAJobThatAwaitsItsTurnDoesNotVouchForTheWorkers(t *testing.T) {
	got := jobAccount("mail", cause.Named("class_slots"), cause.Account{}).Mitigation("cell-a")
	if !strings.Contains(got, "provided that workers are running") {
		t.Error(got)
	}
}

func TestUnavailableChecksHaveAReason(t *testing.T) {
	const detail = "the tenant is being migrated"

	var x explainer
	x.addProblem(&pb.Problem{Kind: problem.NoData, Detail: detail})
	if got := x.Problems[0].Summary; !strings.Contains(got, detail) {
		t.Error(got)
	}
}

func TestACountOfEarlierLateJobsHasItsPeriod(t *testing.T) {
	f := new(explainer).laneFinding(t.Context(), &pb.ObjectiveStatus{
		Now: &pb.Attainment{Late: 285}, Within: durationpb.New(5 * time.Second),
	})
	if got := strings.Join(f.Evidence, " "); !strings.Contains(got, "up to 5 minutes") {
		t.Errorf("the evidence is %q", got)
	}
}

func TestAFindingNeedsActionWhileAnyOfItsTenantsIsOverdue(t *testing.T) {
	party := func(tenant string, wait time.Duration) *pb.Party {
		return &pb.Party{
			Tenant: tenant, Role: pb.PartyRole_PARTY_ROLE_HARMED, Promised: durationpb.New(time.Second),
			WaitNow: durationpb.New(wait), Delay: &pb.DelayAccount{Reason: "too_few_workers"},
		}
	}
	parties := []*pb.Party{party("recovered", 0), party("waiting", time.Minute)}

	if got := lateJobsOf(parties).oldest.AsDuration(); got != time.Minute {
		t.Errorf("the oldest job has waited %v", got)
	}
}

// A backlog outlasts a pause, and a tenant at its cap may be late through no fault of its own.
func TestTheAdviceFollowsWhatAJobWaitsForNow(t *testing.T) {
	for _, c := range []struct{ lane, job, want cause.Reason }{
		{cause.Paused, cause.Turn, cause.Turn},
		{cause.Unexplained, cause.RunningCap, cause.RunningCap},
		{cause.OperationPaused, cause.Paused, cause.OperationPaused},
		{cause.TooFewWorkers, cause.Turn, cause.TooFewWorkers},
	} {
		if got := jobAccount("mail", c.job, cause.Of(c.lane)).Cause; got != c.want {
			t.Errorf("%v after %v: got %v, want %v", c.job, c.lane, got, c.want)
		}
	}
}

func TestAnOlderCellsGuessIsNotShown(t *testing.T) {
	part := &pb.DelayPart{Reason: "slow_jobs", Duration: durationpb.New(25 * time.Second)}
	a := problem.Delay(&pb.DelayAccount{Reason: "slow_jobs", Parts: []*pb.DelayPart{part}})
	if f := findingOf(a, "acme", "cell-a", ""); f.Wait != "busy slots 25 s" || f.present != "" {
		t.Errorf("got %+v", f)
	}
}
