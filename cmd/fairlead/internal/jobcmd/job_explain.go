package jobcmd

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func jobExplainCommand(a *cli.App) *cobra.Command {
	return a.TenantCommand(cli.Spec{
		Use: "explain JOB", Short: "Explain why a job is waiting",
		Long: `Show why a job is not running, its position in the queue, who holds the resource
that it needs, and when it can run. The output also breaks down the job's wait time by cause,
including for a job that has started. If the job is late, Cause says why its tenant's jobs are
late, as "fairlead explain" does.

An operator sees which tenants hold the slots. A tenant sees only its own jobs and the total
number of slots that others hold.`,
		Example: "  fairlead job explain $(fairlead job list --state ready --limit 1 -o name)",
		Run: withJob(func(ctx context.Context, s *cli.Session, id string) error {
			resp, err := cli.Call(ctx, s, "explain the job "+id, s.Jobs.ExplainJob,
				&pb.ExplainJobRequest{JobId: id})
			if err != nil {
				return err
			}
			return printExplanation(s, resp)
		}),
	})
}

func printExplanation(s *cli.Session, e *pb.ExplainJobResponse) error {
	var desc output.Fields
	desc.Line("Job", e.GetJobId())
	desc.Line("State", stateText(e.GetState()))
	if problem.Reason(e) == cause.Snoozed { // the API's enumeration has it as a backoff
		desc.Line("Reason", e.GetReasonName())
	} else {
		desc.Line("Reason", output.Enum(e.GetReason(), "WAIT_REASON_"))
	}
	desc.Line("Because", e.GetMessage())
	if delay := e.GetDelay(); delay != nil {
		desc.Line("Backlog", problem.Delay(delay).Text())
	}

	desc.Line("Waited", output.Text(jobWaitText(e.GetWait())))
	desc.Line("Behind", waitedBehindText(e.GetWait()))
	desc.Line("Limit", limitText(e))
	if e.GetPosition() > 0 {
		desc.Line("Position", positionText(e))
	}

	if !client.Ended(e.GetState()) {
		workers := cli.Decimal(e.GetWorkers()) + " for the operation"
		if e.GetSlots() > 0 {
			workers += ", with " + display.Plural(e.GetSlots(), "slot")
		}

		desc.Linef("Queue", "%d running, %d ready", e.GetLaneLeased(), e.GetLaneReady())
		desc.Line("Workers", workers)
		if s.Out.Wide() {
			desc.Linef("Class usage", "%d running, %d allowed",
				e.GetClassUsed(), max(e.GetClassSlots(), e.GetClassUsed()))
			desc.Line("Tenants waiting", e.GetTenantsWaiting())
		}
	}

	desc.Line("Can run", s.TimeWithAge(e.GetNextTime()))

	// A limit has few holders; otherwise the slot table is more useful.
	if s.Out.Wide() || e.GetLimit() != "" {
		desc.Line("Held by", strings.Join(e.GetHolders(), " "))
	}

	budgets := cli.BudgetHolderTable(&desc)
	for _, h := range e.GetBudgetHolders() {
		budgets.Add(cli.BudgetHolderRow(h)...)
	}

	slots := desc.Table("SLOTS HELD", "BY", "CLASS", "OPERATION")
	for _, h := range e.GetSlotHolders() {
		tenant := cmp.Or(h.GetTenant(), "(others)")
		slots.Add(h.GetSlots(), tenant, cli.ClassText(h.GetClass()), h.GetOperation())
	}
	return s.Out.Result(e.GetJobId(), e, desc)
}

// limitText describes the limit that a job waits for, with its maximum and its current value.
func limitText(e *pb.ExplainJobResponse) string {
	if e.GetLimit() == "" {
		return ""
	}

	text := output.Safe(strings.TrimSpace(e.GetLimit()+" "+e.GetBudget())) + " of " + cli.NumberText(e.GetBound())
	if e.GetPeriod() != nil {
		text += " in " + output.ProtoDuration(e.GetPeriod())
	}
	if e.GetKey() != "" {
		text += " for the key " + output.Safe(e.GetKey())
	}
	if e.GetValue() != 0 {
		text += ", currently at " + cli.NumberText(e.GetValue())
	}
	return text
}

func positionText(e *pb.ExplainJobResponse) string {
	position := cli.Decimal(e.GetPosition())
	if e.GetReason() == pb.WaitReason_WAIT_REASON_SEQUENCE {
		return position + " in its sequence"
	}
	if e.GetPositionEstimated() {
		position = "about " + position
	}
	return position + " of " + cli.Decimal(e.GetLaneReady()) + " in its queue"
}
