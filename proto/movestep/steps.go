// Package movestep presents a migration as six steps, and tells its pending checks from problems.
// The console and the commands share it, so that both tell the same story.
//
// It does no I/O, and does not escape text from the server.
package movestep

import (
	"slices"
	"strings"

	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Kind says what a step does.
type Kind uint8

// The kinds of steps, in their order. Each class has its own Switch.
const (
	Check Kind = iota + 1
	Copy
	Compare
	Switch
	Keep
)

// Step is one step of a migration toward its target.
type Step struct {
	Kind          Kind
	Text          string
	Done, Current bool
	Lane          *pb.MigrationLane // only for Switch
}

// Steps returns a migration's steps. It returns nil for a rollback, whose events show how far it got.
func Steps(m *pb.Migration) []Step {
	state := m.GetState()
	if state >= pb.MigrationState_MIGRATION_STATE_ABORTING {
		return nil
	}

	steps := []Step{
		{
			Kind: Check, Text: "Check the capacity and workers of " + m.GetTarget(),
			Done: state >= pb.MigrationState_MIGRATION_STATE_SEEDING,
		},
		{Kind: Copy, Text: "Copy the jobs", Done: state >= pb.MigrationState_MIGRATION_STATE_SHADOWING},
		{
			Kind: Compare, Text: "Compare both copies",
			Done: state >= pb.MigrationState_MIGRATION_STATE_READY,
		},
	}
	for i, l := range m.GetLanes() {
		steps = append(steps, Step{
			Kind: Switch, Text: switchText(m, i), Lane: l,
			Done: l.GetPhase() == pb.LanePhase_LANE_PHASE_MOVED,
		})
	}
	steps = append(steps, Step{
		Kind: Keep, Text: "Keep a copy in " + m.GetSource() + " for rollback",
		Done: state > pb.MigrationState_MIGRATION_STATE_CUT_OVER,
	})

	if i := slices.IndexFunc(steps, func(s Step) bool { return !s.Done }); i >= 0 {
		steps[i].Current = true
	}
	return steps
}

// switchText describes the switch of the class with the given index.
func switchText(m *pb.Migration, index int) string {
	class := strings.TrimPrefix(m.GetLanes()[index].GetClass().String(), "CLASS_")
	text := "Switch the " + strings.ToLower(class) + " jobs"

	options := m.GetOptions()
	canaryTime := options.GetCanaryTime().AsDuration()

	switch {
	case options.GetManual(): // after a long split, the second canary judges only its own class
		return text + " and monitor them"
	case index > 0:
		return text + " and monitor both classes"
	case canaryTime == 0 || migrate.SwitchesTogether(m.GetReason(), false):
		return text
	default: // a job that waits for the second switch ends the canary early
		return text + " and monitor them for up to " + canaryTime.String()
	}
}
