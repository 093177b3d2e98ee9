package clustercmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/movestep"
)

// outlineText shows a plan as the six steps that "migrate start --wait" counts, and says how to undo
// the migration.
func outlineText(plan *pb.PlanMigrationResponse, manual bool) output.Text {
	const indent = "     "

	steps := movestep.Planned(plan)
	firstSwitch := slices.IndexFunc(steps, func(s movestep.Step) bool {
		return s.Kind == movestep.Switch
	})

	lines := []string{"Steps (-o wide shows the details):"}
	for i, step := range steps {
		lines = append(lines, fmt.Sprintf("%3d. %s%s", i+1, output.Safe(step.Text), lasting(plan, step)))
		if manual && step.Kind == movestep.Switch {
			lines = append(lines, indent+"This step waits for fairlead migrate switch.")
		}
		if i == firstSwitch && slices.ContainsFunc(plan.GetGates(), halvesLimits) {
			lines = append(lines, indent+"Effect on the tenant: each class has half of its limits "+
				"until the next cutover.")
		}
	}

	undo := fmt.Sprintf("To undo the migration, use fairlead migrate abort before the cutover in "+
		"step %d, and\nfairlead migrate reverse from then until step %d ends. Neither loses data.",
		firstSwitch+1, len(steps))
	return output.Text(strings.Join(append(lines, "", undo), "\n"))
}

// lasting continues a step's text with the length of its canary or of the rollback window.
func lasting(plan *pb.PlanMigrationResponse, step movestep.Step) string {
	var switching, window time.Duration
	for _, detail := range plan.GetSteps() {
		switch {
		case isSwitchStep(detail) && detail.GetClass() == step.Lane.GetClass():
			switching += detail.GetTime().AsDuration()
		case detail.GetState() == pb.MigrationState_MIGRATION_STATE_CUT_OVER:
			window += detail.GetTime().AsDuration()
		}
	}

	canary := (switching - plan.GetPause().AsDuration()).Round(time.Second)
	switch {
	case step.Kind == movestep.Switch && canary > 0:
		return ", then monitor for " + about(output.Duration(canary)) + " or longer"
	case step.Kind == movestep.Keep && window > 0:
		return ", for up to " + output.Duration(window)
	default:
		return ""
	}
}
