package moveview

import (
	"fmt"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Step is one step of a migration as it is drawn.
type Step struct {
	Name  string
	Share float64 // 0 to 1
	Note  string  // human-readable and escaped
}

// Steps returns the steps of a migration with their progress at now.
func Steps(now time.Time, m *pb.Migration) []Step {
	at := m.GetState()
	switch at { //nolint:exhaustive // the other states move toward the target
	case pb.MigrationState_MIGRATION_STATE_ABORTING, pb.MigrationState_MIGRATION_STATE_ABORTED:
		return []Step{{"abort", reached(at, pb.MigrationState_MIGRATION_STATE_ABORTED), ""}}
	case pb.MigrationState_MIGRATION_STATE_REVERSING,
		pb.MigrationState_MIGRATION_STATE_ROLLED_BACK:
		return append(laneSteps(m, true), Step{
			"clean up", reached(at, pb.MigrationState_MIGRATION_STATE_ROLLED_BACK), "",
		})
	}
	steps := []Step{
		{"prepare", reached(at, pb.MigrationState_MIGRATION_STATE_SEEDING), ""},
		{"copy", reached(at, pb.MigrationState_MIGRATION_STATE_CATCHING_UP), ""},
		{"catch up", reached(at, pb.MigrationState_MIGRATION_STATE_SHADOWING), ""},
		{"compare", reached(at, pb.MigrationState_MIGRATION_STATE_READY), ""},
		{"wait", reached(at, pb.MigrationState_MIGRATION_STATE_RAMPING), ""},
	}
	for i := range steps {
		if steps[i].Share < 1 {
			running(&steps[i], m)
			break
		}
	}
	return append(append(steps, laneSteps(m, false)...), lastStep(now, m))
}

// reached returns 1 if a migration has reached a state, and 0 otherwise.
func reached(at, goal pb.MigrationState) float64 {
	if at >= goal {
		return 1
	}
	return 0
}

// running fills in the progress of the current step.
func running(s *Step, m *pb.Migration) {
	g := m.GetProgress()
	switch m.GetState() { //nolint:exhaustive // the other states have steps of their own
	case pb.MigrationState_MIGRATION_STATE_DECLARED,
		pb.MigrationState_MIGRATION_STATE_ADMITTED, pb.MigrationState_MIGRATION_STATE_PROVISIONED:
		s.Share = float64(m.GetState()) / float64(pb.MigrationState_MIGRATION_STATE_SEEDING)
		s.Note = State(m.GetState())
	case pb.MigrationState_MIGRATION_STATE_SEEDING:
		if total := g.GetJobsTotal(); total > 0 {
			s.Share = share(float64(g.GetJobsCopied()) / float64(total))
		}
		s.Note = Copied(g)
	case pb.MigrationState_MIGRATION_STATE_CATCHING_UP:
		if total := g.GetJobsTotal(); total > 0 {
			s.Share = share(1 - float64(g.GetLagRecords())/float64(total))
		}
		s.Note = Lag(m)
	}
}

// share clamps x to the range 0 to 1.
func share(x float64) float64 { return min(1, max(0, x)) }

// laneSteps returns one step per class, in order: its switch, or its rollback if back is set.
func laneSteps(m *pb.Migration, back bool) []Step {
	const fencing, committed, observing = 0.25, 0.5, 0.75
	verb := "switch "
	if back {
		verb = "roll back "
	}
	steps := make([]Step, 0, len(m.GetLanes()))
	for _, l := range m.GetLanes() {
		s := Step{Name: verb + Class(l.GetClass())}
		switch l.GetPhase() {
		case pb.LanePhase_LANE_PHASE_FENCING, pb.LanePhase_LANE_PHASE_REVERSE_FENCING:
			s.Share, s.Note = fencing, "fenced"
		case pb.LanePhase_LANE_PHASE_COMMITTED, pb.LanePhase_LANE_PHASE_REVERSE_COMMITTED:
			s.Share, s.Note = committed, "assigned to "+output.Safe(l.GetOwner())
		case pb.LanePhase_LANE_PHASE_OBSERVING:
			s.Share, s.Note = observing, "served by "+output.Safe(l.GetOwner())+", monitoring"
		case pb.LanePhase_LANE_PHASE_MOVED, pb.LanePhase_LANE_PHASE_RETURNED:
			s.Share, s.Note = 1, "served by "+output.Safe(l.GetOwner())
		case pb.LanePhase_LANE_PHASE_AT_SOURCE, pb.LanePhase_LANE_PHASE_UNSPECIFIED:
		}
		if back { // a class that was never switched needs no rollback
			switch l.GetPhase() { //nolint:exhaustive // every other phase is as above
			case pb.LanePhase_LANE_PHASE_MOVED, pb.LanePhase_LANE_PHASE_OBSERVING,
				pb.LanePhase_LANE_PHASE_COMMITTED:
				s.Share = 0
			case pb.LanePhase_LANE_PHASE_AT_SOURCE:
				s.Share, s.Note = 1, "was not switched"
			}
		}
		if d := l.GetPause().AsDuration(); d > 0 {
			s.Note += ", paused for " + output.Duration(d)
		}
		steps = append(steps, s)
	}
	return steps
}

// lastStep returns the step for the rollback window and the migration's end.
func lastStep(now time.Time, m *pb.Migration) Step {
	const draining = 0.5
	s := Step{Name: "release"}
	switch m.GetState() { //nolint:exhaustive // the step has not begun in the other states
	case pb.MigrationState_MIGRATION_STATE_CUT_OVER:
		s.Note = "can be reversed"
		if w := m.GetOptions().GetRollbackWindow().AsDuration(); w > 0 && m.GetEnterTime() != nil {
			s.Note += " for " + output.Duration(max(0, w-now.Sub(m.GetEnterTime().AsTime())))
		}
	case pb.MigrationState_MIGRATION_STATE_DRAINING:
		s.Share, s.Note = draining, output.Safe(m.GetSource())+" is wiped"
	case pb.MigrationState_MIGRATION_STATE_RELEASED:
		s.Share = 1
	}
	return s
}

// Done returns the overall progress of the steps, from 0 to 1.
func Done(steps []Step) float64 {
	sum := 0.0
	for _, s := range steps {
		sum += s.Share
	}
	return sum / float64(len(steps))
}

// Column widths.
const (
	barWidth  = 24
	NameWidth = 18
)

// Bar draws a share as a bar with its percentage.
func Bar(x float64) string {
	full := int(share(x) * barWidth)
	return strings.Repeat("█", full) + strings.Repeat("░", barWidth-full) + fmt.Sprintf(" %3.0f %%",
		100*share(x))
}

// Lines returns the lines that show a migration on a terminal.
func Lines(now time.Time, m *pb.Migration) []string {
	head := fmt.Sprintf("%s: %s -> %s, %s", output.Safe(m.GetTenant()), output.Safe(m.GetSource()),
		output.Safe(m.GetTarget()), State(m.GetState()))
	if m.GetAttempt() > 1 {
		head += fmt.Sprintf(", attempt %d", m.GetAttempt())
	}
	lines := []string{head}
	for _, s := range Steps(now, m) {
		line := fmt.Sprintf("  %-*s %s", NameWidth, s.Name, Bar(s.Share))
		if s.Note != "" && s.Note != output.None {
			line += "  " + s.Note
		}
		lines = append(lines, line)
	}
	if m.GetHeld() != "" {
		lines = append(lines, "  held: "+output.Safe(m.GetHeld()))
	} else if text := waitReason(m); text != "" {
		lines = append(lines, "  "+text)
	}
	return lines
}
