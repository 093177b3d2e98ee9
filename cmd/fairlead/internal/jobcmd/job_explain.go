package jobcmd

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func jobExplainCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "explain JOB", Short: "Explain why a job is waiting",
		Long: `Show why a job is not running, its position in the queue, who holds the resource
that it needs, and when it can run. The output also breaks down the job's wait time by cause,
including for a job that has started.

An operator sees which tenants hold the slots. A tenant sees only its own jobs and the total
number of slots that others hold.`,
		Example: "  fairlead job explain $(fairlead job list --state ready --limit 1 -o name)",
		Args:    cli.Arguments(false, "JOB"),
		RunE: a.WithSession(cli.RoleTenant, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			id, err := s.ResolveJobID(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			resp, err := cli.Call(cmd.Context(), s, "explain the job "+id, s.Jobs.ExplainJob,
				&fairleadv1.ExplainJobRequest{JobId: id})
			if err != nil {
				return err
			}
			return printExplanation(a, s.Out, resp)
		}),
	}
}

func printExplanation(a *cli.App, p *output.Printer, e *fairleadv1.ExplainJobResponse) error {
	if !p.Human() {
		return p.Object(e.GetJobId(), e)
	}
	pairs := []output.Pair{
		{Key: "Job", Value: output.Safe(e.GetJobId())},
		{Key: "State", Value: stateText(e.GetState())},
		{Key: "Reason", Value: output.Enum(e.GetReason(), "WAIT_REASON_")},
		{Key: "Because", Value: output.Safe(e.GetMessage())},
		{Key: "Waited", Value: jobWaitText(e.GetWait())},
		{Key: "Behind", Value: waitedBehindText(e.GetWait())},
	}
	if limit := limitText(e); limit != "" {
		pairs = append(pairs, output.Pair{Key: "Limit", Value: limit})
	}
	if e.GetPosition() > 0 {
		pairs = append(pairs, output.Pair{Key: "Position", Value: positionText(e)})
	}
	if !client.Ended(e.GetState()) {
		workers := cli.Decimal(e.GetWorkers()) + " for the operation"
		if e.GetSlots() > 0 {
			workers += ", with " + display.Plural(e.GetSlots(), "slot")
		}
		pairs = append(
			pairs,
			output.Pair{
				Key:   "Queue",
				Value: cli.CountsText("running", e.GetLaneLeased(), "ready", e.GetLaneReady()),
			},
			output.Pair{Key: "Workers", Value: workers},
		)
		if p.Wide() {
			pairs = append(
				pairs,
				output.Pair{Key: "Class usage", Value: cli.CountsText("held", e.GetClassUsed(), "allowed",
					max(e.GetClassSlots(), e.GetClassUsed()))},
				output.Pair{Key: "Tenants waiting", Value: cli.Decimal(e.GetTenantsWaiting())},
			)
		}
	}
	pairs = append(pairs, output.Pair{Key: "Can run", Value: a.TimeWithAge(e.GetNextTime())})
	// A limit has few holders; otherwise the slot table is more useful.
	if p.Wide() || e.GetLimit() != "" {
		pairs = append(pairs, output.Pair{Key: "Held by", Value: output.Safe(strings.Join(e.GetHolders(), " "))})
	}
	if err := p.Describe(pairs); err != nil {
		return err
	}
	if err := cli.PrintBudgetHolders(p, e.GetBudgetHolders()); err != nil {
		return err
	}
	return printSlotHolders(p, e.GetSlotHolders())
}

// printSlotHolders prints the holders of the slots that a job waits for.
func printSlotHolders(p *output.Printer, holders []*fairleadv1.SlotHolder) error {
	var rows [][]string
	for _, h := range holders {
		tenant, class := "(others)", output.None
		if h.GetTenant() != "" {
			tenant = output.Safe(h.GetTenant())
		}
		if h.GetClass() != fairleadv1.Class_CLASS_UNSPECIFIED {
			class = cli.ClassText(h.GetClass())
		}
		rows = append(rows, []string{cli.Decimal(h.GetSlots()), tenant, class, output.Safe(h.GetOperation())})
	}
	return cli.Section(p, output.Columns("SLOTS HELD", "BY", "CLASS", "OPERATION"), rows)
}

// limitText describes the limit that a job waits for, with its maximum and its current value.
func limitText(e *fairleadv1.ExplainJobResponse) string {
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

func positionText(e *fairleadv1.ExplainJobResponse) string {
	position := cli.Decimal(e.GetPosition())
	if e.GetReason() == fairleadv1.WaitReason_WAIT_REASON_SEQUENCE {
		return position + " in its sequence"
	}
	if e.GetPositionEstimated() {
		position = "about " + position
	}
	return position + " of " + cli.Decimal(e.GetLaneReady()) + " in its queue"
}
