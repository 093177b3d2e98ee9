// Package movestep presents a migration as six steps, and tells its pending checks from problems.
// The console and the commands share it, so that both tell the same story.
//
// It does no I/O, and does not escape text from the server.
package movestep

import (
	"fmt"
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
	Shadow
	Switch
	Keep
)

// Step is one step of a migration toward its target.
type Step struct {
	Kind          Kind
	Text          string // in the tense that fits its progress
	Done, Current bool

	// Only a Switch has these.
	Lane   *pb.MigrationLane
	Canary string // describes the monitoring after the cutover, while that lasts
}

// CutOver reports whether the step is a switch whose class the target serves. The step is done only
// after its canary.
func (s Step) CutOver() bool {
	phase := s.Lane.GetPhase()
	return phase == pb.LanePhase_LANE_PHASE_OBSERVING || phase == pb.LanePhase_LANE_PHASE_MOVED
}

// Steps returns a migration's steps. It returns nil for a rollback, whose events show how far it got.
func Steps(m *pb.Migration) []Step {
	state := m.GetState()
	if state >= pb.MigrationState_MIGRATION_STATE_ABORTING {
		return nil
	}

	steps := []Step{
		{Kind: Check, Done: state >= pb.MigrationState_MIGRATION_STATE_SEEDING},
		{Kind: Copy, Done: state >= pb.MigrationState_MIGRATION_STATE_SHADOWING},
		{Kind: Shadow, Done: state >= pb.MigrationState_MIGRATION_STATE_READY},
	}
	for i, l := range m.GetLanes() {
		steps = append(steps, Step{
			Kind: Switch, Lane: l, Canary: canaryText(m, i),
			Done: l.GetPhase() == pb.LanePhase_LANE_PHASE_MOVED,
		})
	}
	steps = append(steps, Step{Kind: Keep, Done: state > pb.MigrationState_MIGRATION_STATE_CUT_OVER})

	current := slices.IndexFunc(steps, func(s Step) bool { return !s.Done })
	for i := range steps {
		steps[i].Current = i == current
		steps[i].Text = steps[i].describe(m)
	}
	return steps
}

// Planned returns the steps that [Steps] will return once the planned migration has started.
func Planned(plan *pb.PlanMigrationResponse) []Step {
	m := &pb.Migration{Source: plan.GetSource(), Target: plan.GetTarget()}
	seen := map[pb.Class]bool{pb.Class_CLASS_UNSPECIFIED: true}
	for _, step := range plan.GetSteps() {
		if class := step.GetClass(); !seen[class] {
			seen[class] = true
			m.Lanes = append(m.Lanes, &pb.MigrationLane{Class: class})
		}
	}

	steps := Steps(m)
	steps[0].Current = false
	steps[0].Text = steps[0].describe(m)
	return steps
}

func (s Step) describe(m *pb.Migration) string {
	switch s.Kind {
	case Check:
		return s.tense("Check", "Checking", "Checked") + " the capacity and workers of " + m.GetTarget()
	case Copy:
		return s.tense("Copy", "Copying", "Copied") + " the jobs"
	case Shadow:
		return s.tense("Shadow ", "Shadowing ", "Shadowed ") + m.GetSource() + " to compare both copies"
	case Switch:
		return s.switchVerbs() + " " + jobsOf(s.Lane)
	case Keep:
		return s.tense("Keep", "Keeping", "Kept") + " a copy in " + m.GetSource() + " for rollback"
	default:
		return ""
	}
}

func (s Step) tense(future, present, past string) string {
	switch {
	case s.Done:
		return past
	case s.Current:
		return present
	default:
		return future
	}
}

func (s Step) switchVerbs() string {
	switch phase := s.Lane.GetPhase(); {
	case s.CutOver():
		return "Fenced, drained and cut over"
	case phase == pb.LanePhase_LANE_PHASE_COMMITTED:
		return "Cutting over"
	case phase == pb.LanePhase_LANE_PHASE_FENCING:
		return "Fencing and draining"
	case s.Current:
		return "Waiting to fence"
	default:
		return "Fence, drain and cut over"
	}
}

func jobsOf(l *pb.MigrationLane) string {
	return strings.ToLower(strings.TrimPrefix(l.GetClass().String(), "CLASS_")) + " jobs"
}

// canaryText describes the monitoring of the class with the given index, if it is being monitored.
func canaryText(m *pb.Migration, index int) string {
	lane := m.GetLanes()[index]
	canaryTime := m.GetOptions().GetCanaryTime().AsDuration()
	counts := migrate.Options{CanaryJobs: m.GetOptions().GetCanaryJobs()}.FirstCanaryCounts()

	switch {
	case lane.GetPhase() != pb.LanePhase_LANE_PHASE_OBSERVING || canaryTime == 0:
		return ""
	case m.GetOptions().GetManual(): // after a long split, the second canary judges only its class
		return "Monitoring " + jobsOf(lane)
	case index > 0 && m.GetOptions().GetCanaryJobs() > 1:
		return fmt.Sprintf("Monitoring both classes for at least %s, and if busy until %d %s start",
			canaryTime, m.GetOptions().GetCanaryJobs(), jobsOf(lane))
	case index > 0:
		return "Monitoring both classes for at least " + canaryTime.String()
	case migrate.SwitchesTogether(m.GetReason(), false):
		return ""
	case counts: // its length depends on the jobs
		return "Monitoring " + jobsOf(lane)
	default: // a job that waits for the second switch ends the canary early
		return "Monitoring " + jobsOf(lane) + " for up to " + canaryTime.String()
	}
}
