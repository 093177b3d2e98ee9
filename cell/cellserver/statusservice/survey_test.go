package statusservice

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/change"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestOnlyFailingAndSlowWorkersAreProblems(t *testing.T) {
	for fault, want := range map[change.Fault]int{
		change.Healthy: 0, change.Stuck: 0, change.Failing: 1, change.Slow: 1,
	} {
		var x survey
		x.reportFaults([]change.WorkerFault{{Fault: fault}})
		if got := x.found.All(); len(got) != want {
			t.Errorf("the fault %v has the problems %v, want %d", fault, got, want)
		}
	}
}

func TestABudgetIsAdvisedForAPauseButNotForProbation(t *testing.T) {
	for reason, want := range map[budget.StopReason]string{
		budget.StopPaused:    "fairlead budget create NAME --shared-limit RATE --operation pdf",
		budget.StopProbation: "fairlead job list ",
	} {
		var x survey
		x.report(x.stopProblem("pdf", budget.Stop{Reason: reason, Tenant: "acme", Operation: "pdf"}))

		got := problem.Summarize(x.found.Part()).Problems[0].Command
		if !strings.HasPrefix(got, want) {
			t.Errorf("%v: got %q, want %q", reason, got, want)
		}
	}
}
