package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func migratePlanCommand(a *cli.App) *cobra.Command {
	var f moveFlags
	var o migrationOptions
	cmd := a.AdminCommand(cli.Spec{
		Use:   "plan --tenant TENANT [--to-cell CELL]",
		Short: "Show a migration's steps and check whether it can start",
		Long: `Plan a migration without changing anything. The plan shows each gate (a
precondition) with its evidence, the migration's six steps, and how to undo the migration. It also
estimates the size and duration of the copy and the pause of each class. Calls wait during a pause,
and do not fail. -o wide and -o json list the smaller steps that make up the six.

The exit code is 0 if the migration can start now, and 3 if a gate blocks it. A blocked plan starts
with its blockers, and shows its steps only with -o wide.`,
		Example: `  fairlead migrate plan --tenant acme --to-cell cell-b
  fairlead migrate plan acme
  fairlead migrate plan acme --to-cell cell-b -o json`,
		Check: func(cmd *cobra.Command, args []string) error {
			return cmp.Or(f.check(cmd, args), o.check(cmd))
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			return planMigration(ctx, s, &pb.PlanMigrationRequest{
				Tenant: f.tenant, Target: f.to, Options: o.message(s.Cmd),
			})
		},
	})
	f.add(a, cmd)
	o.add(cmd)
	return cmd
}

// planMigration prints a migration's plan. If it has a blocker, the error has the exit code of a
// blocked gate.
func planMigration(ctx context.Context, s *cli.Session, req *pb.PlanMigrationRequest) error {
	plan, err := cli.Call(ctx, s, "plan the migration of "+req.GetTenant(), s.Migrations.PlanMigration, req)
	if err != nil {
		return err
	}
	if err := printMigrationPlan(s.Out, plan, req.GetOptions()); err != nil {
		return err
	}

	repeatWarnings(s, plan.GetGates())
	if n := len(plan.GetBlockers()); n > 0 {
		return failure.Newf(failure.Unreachable, "%s cannot be moved now: %s", plan.GetTenant(),
			display.Plural(n, "blocker")).
			Because(strings.Join(plan.GetBlockers(), "\n")).
			Fix("nothing was changed; fix the cause and plan again")
	}

	s.Notef("This is only a plan. Nothing was changed.")
	s.HintCommand("migrate start", display.Flag("tenant", plan.GetTenant()),
		display.Flag("to-cell", plan.GetTarget()), display.Switch("wait"))
	return nil
}

// pauseMaxDefault is the server's default, which a plan does not include.
const pauseMaxDefault = "2s"

func printMigrationPlan(
	p *output.Printer, plan *pb.PlanMigrationResponse, o *pb.MigrationOptions,
) error {
	pauseMax := pauseMaxDefault
	if o.GetPauseMax() != nil {
		pauseMax = output.ProtoDuration(o.GetPauseMax())
	}

	var desc output.Fields
	desc.Line("Tenant", plan.GetTenant())
	desc.Line("From", plan.GetSource())
	desc.Line("To", plan.GetTarget())

	if len(plan.GetSteps()) > 0 { // otherwise the plan was blocked before any estimate was made
		desc.Linef("To copy", "%s and any finished ones, %s",
			display.Plural(plan.GetJobs(), "unfinished job"), output.Bytes(plan.GetBytes()))
		desc.Line("Copy time", about(output.ProtoDuration(plan.GetCopyTime()))+" or longer, "+
			"depending on the source cell's load; the tenant is served throughout")
		desc.Linef("Pause", "%s for each class in turn; a switch is rolled back after %s",
			about(output.ProtoDuration(plan.GetPause())), pauseMax)
	}

	addGates(&desc, plan.GetGates(), gateResult)
	switch {
	case p.Wide():
		desc.Append(stepsText(plan), planSummary(plan, undoByStep(plan)))
	case len(plan.GetBlockers()) == 0: // the steps would scroll blockers off the screen
		desc.Append(outlineText(plan, o.GetManual()), planSummary(plan, ""))
	}
	return p.Result(plan.GetTarget(), plan, titledList("BLOCKED by", plan.GetBlockers()), desc)
}

// titledList returns a title with one indented line for each item, or nothing without items.
func titledList(title string, items []string) output.Text {
	if len(items) == 0 {
		return ""
	}
	return output.Text(title + ":\n  " + strings.Join(cli.TextsOf(items, output.Safe), "\n  "))
}

func stepsText(plan *pb.PlanMigrationResponse) output.Text {
	if len(plan.GetSteps()) == 0 {
		return ""
	}

	lines := []string{"Steps:"}
	halved := slices.ContainsFunc(plan.GetGates(), halvesLimits)
	switched := make(map[pb.Class]bool)
	undo, since := "", 0 // the current undo text, and the first step that it applies to
	for i, step := range plan.GetSteps() {
		effect := "nothing"
		switch class := step.GetClass(); {
		case !isSwitchStep(step):
		case switched[class] && halved && len(switched) == 1:
			effect = "each class has half of its limits"
		case switched[class]:
			effect = "none"
		default:
			switched[class] = true
			effect = fmt.Sprintf("its %s jobs pause for %s, until the class is opened; calls wait "+
				"during the pause and do not fail",
				cli.ClassText(class), about(output.ProtoDuration(plan.GetPause())))
		}

		lines = append(lines, stepTitle(i+1, step), "     Effect on the tenant: "+effect+".")
		switch {
		case step.GetUndo() == "":
		case step.GetUndo() == undo:
			lines = append(lines, fmt.Sprintf("     To undo: as step %d", since))
		default:
			undo, since = step.GetUndo(), i+1
			lines = append(lines, "     To undo: "+strings.TrimSuffix(output.Safe(undo), "."))
		}
	}
	return output.Text(strings.Join(lines, "\n"))
}

// isSwitchStep reports whether a step is part of a class's switch. The first such step pauses the
// class.
func isSwitchStep(step *pb.PlannedStep) bool {
	return step.GetState() == pb.MigrationState_MIGRATION_STATE_RAMPING &&
		step.GetClass() != pb.Class_CLASS_UNSPECIFIED
}

func stepTitle(n int, step *pb.PlannedStep) string {
	what := moveview.State(step.GetState())
	if c := step.GetClass(); c != pb.Class_CLASS_UNSPECIFIED {
		what += " " + cli.ClassText(c)
	}
	if step.GetTime().AsDuration() > 0 {
		what += ", " + about(output.ProtoDuration(step.GetTime()))
	}
	text := strings.TrimSuffix(output.Safe(step.GetText()), ".")
	return fmt.Sprintf("%3d. %s (%s)", n, cli.Capitalize(text), what)
}

// planSummary returns the last line of a plan. undo is shown only if the migration can start.
func planSummary(plan *pb.PlanMigrationResponse, undo string) output.Text {
	warnings := 0
	for _, g := range plan.GetGates() {
		if g.GetVerdict() == pb.GateVerdict_GATE_VERDICT_WARN {
			warnings++
		}
	}

	text := "The migration can start now."
	if undo != "" {
		text += " " + undo
	}
	if len(plan.GetBlockers()) > 0 {
		text = "The migration is blocked."
	}
	if warnings > 0 {
		text += fmt.Sprintf(" Read %s above first.", display.Plural(warnings, "warning"))
	}
	return output.Text(text)
}

// undoByStep says which of a plan's detailed steps an abort undoes, and which need a reverse.
func undoByStep(plan *pb.PlanMigrationResponse) string {
	for i, step := range plan.GetSteps() {
		if i > 0 && strings.HasPrefix(step.GetUndo(), "reverse") {
			return fmt.Sprintf("To undo it, use fairlead migrate abort up to step %d, and fairlead "+
				"migrate reverse after that.", i)
		}
	}
	return ""
}

func addGates(f *output.Fields, gates []*pb.Gate, result func(*pb.Gate) string) {
	table := f.Table("GATE", "RESULT", "EVIDENCE")
	for _, g := range gates {
		table.Add(g.GetName(), result(g), g.GetEvidence())
	}
}

func gateResult(g *pb.Gate) string {
	return strings.ToUpper(output.Enum(g.GetVerdict(), "GATE_VERDICT_"))
}

func halvesLimits(g *pb.Gate) bool { return g.GetName() == migrate.GateLimits }

// repeatWarnings warns if the target is another tenant's dedicated cell or has fewer replicas, or
// if limits will be halved. In a table of gates, that is easy to miss.
func repeatWarnings(s *cli.Session, gates []*pb.Gate) {
	for _, g := range gates {
		if g.GetName() == problem.Stranger || g.GetName() == migrate.GateReplicas || halvesLimits(g) {
			s.Notef("Warning: %s", output.Safe(g.GetEvidence()))
		}
	}
}

// about marks a value as an estimate.
func about(s string) string {
	if s == output.None {
		return "unknown"
	}
	return "about " + s
}
