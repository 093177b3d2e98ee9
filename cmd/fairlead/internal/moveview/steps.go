package moveview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/movestep"
)

// Step is one step of a migration as it is drawn. Its texts are escaped.
type Step struct {
	Name  string
	Share float64 // 0 to 1
	Note  string
}

// Steps returns the steps of a migration with their progress at now. Toward the target, they are the
// same as in the console.
func Steps(now time.Time, m *pb.Migration) (steps []Step) {
	forward := movestep.Steps(m)
	if forward == nil {
		return rollbackSteps(m)
	}

	for _, s := range forward {
		step := Step{Name: output.Safe(s.Text)}
		switch {
		case s.Kind == movestep.Switch:
			step.Share, _ = switchProgress(s.Lane)
			if pause := s.Lane.GetPause().AsDuration(); s.CutOver() && pause > 0 {
				step.Name += " (" + output.Duration(pause) + ")"
			}
		case s.Done:
			step.Share = 1
		case s.Current && s.Kind == movestep.Copy:
			step.Share, step.Note = copyProgress(m)
		case s.Current && s.Kind == movestep.Keep:
			step.Note = windowNote(now, m)
		}
		steps = append(steps, step)
	}
	return steps
}

// copyProgress leaves the end of the step for the changes that were made during the copy.
func copyProgress(m *pb.Migration) (progress float64, note string) {
	const seeded = 0.9

	g := m.GetProgress()
	if m.GetState() == pb.MigrationState_MIGRATION_STATE_CATCHING_UP {
		return seeded, "catching up"
	}

	if total := g.GetJobsTotal(); total > 0 {
		progress = min(seeded, share(float64(g.GetJobsCopied())/float64(total)))
	}
	if copied := Copied(g); copied != output.None {
		note = copied
	}
	return progress, note
}

// share clamps x to the range 0 to 1.
func share(x float64) float64 { return min(1, max(0, x)) }

// switchProgress describes the switch of one class, in either direction.
func switchProgress(l *pb.MigrationLane) (progress float64, note string) {
	const fencing, committed, observing = 0.25, 0.5, 0.75

	owner := output.Safe(l.GetOwner())
	switch l.GetPhase() {
	case pb.LanePhase_LANE_PHASE_FENCING, pb.LanePhase_LANE_PHASE_REVERSE_FENCING:
		progress, note = fencing, "fenced"
	case pb.LanePhase_LANE_PHASE_COMMITTED, pb.LanePhase_LANE_PHASE_REVERSE_COMMITTED:
		progress, note = committed, "assigned to "+owner
	case pb.LanePhase_LANE_PHASE_OBSERVING:
		progress, note = observing, "served by "+owner
	case pb.LanePhase_LANE_PHASE_MOVED, pb.LanePhase_LANE_PHASE_RETURNED:
		progress, note = 1, "served by "+owner
	case pb.LanePhase_LANE_PHASE_AT_SOURCE, pb.LanePhase_LANE_PHASE_UNSPECIFIED:
	}

	if pause := l.GetPause().AsDuration(); pause > 0 && note != "" {
		note += ", paused for " + output.Duration(pause)
	}
	return progress, note
}

// windowNote says how much is left of the rollback window.
func windowNote(now time.Time, m *pb.Migration) string {
	note := "can be reversed"
	began := m.GetState() == pb.MigrationState_MIGRATION_STATE_CUT_OVER && m.GetEnterTime() != nil
	if w := m.GetOptions().GetRollbackWindow().AsDuration(); w > 0 && began {
		note += " for " + output.Duration(max(0, w-now.Sub(m.GetEnterTime().AsTime())))
	}
	return note
}

// rollbackSteps returns the steps of an abort or a reversal.
func rollbackSteps(m *pb.Migration) (steps []Step) {
	cleanUp := Step{Name: "Remove the copy from " + output.Safe(m.GetTarget())}
	if Ended(m) {
		cleanUp.Share = 1
	}
	if m.GetState() < pb.MigrationState_MIGRATION_STATE_REVERSING {
		return []Step{cleanUp}
	}

	// The classes return in the opposite order.
	for _, l := range slices.Backward(m.GetLanes()) {
		step := Step{Name: "Fence, drain and return " + Class(l.GetClass()) + " jobs"}
		step.Share, step.Note = switchProgress(l)

		switch l.GetPhase() { //nolint:exhaustive // the other phases belong to the way back
		case pb.LanePhase_LANE_PHASE_MOVED, pb.LanePhase_LANE_PHASE_OBSERVING,
			pb.LanePhase_LANE_PHASE_COMMITTED:
			step.Share = 0
		case pb.LanePhase_LANE_PHASE_AT_SOURCE:
			step.Share, step.Note = 1, "was not switched"
		}
		steps = append(steps, step)
	}
	return append(steps, cleanUp)
}

// current returns the index of the first unfinished step, or -1.
func current(steps []Step) int {
	return slices.IndexFunc(steps, func(s Step) bool { return s.Share < 1 })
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
	steps := Steps(now, m)
	for i, s := range steps {
		mark := "○"
		switch {
		case s.Share == 1:
			mark = "✓"
		case i == current(steps):
			mark = "●"
		}
		lines = append(lines, fmt.Sprintf("  %s %d. %s", mark, i+1, withNotes(s.Name, s.Note)))

		if mark == "●" && m.GetState() == pb.MigrationState_MIGRATION_STATE_SEEDING {
			lines = append(lines, "       "+Bar(s.Share))
		}
	}

	if text := delay(m, m.GetNextStep()); text != "" {
		lines = append(lines, "  "+text)
	}
	return lines
}

// withNotes appends the notes that are not empty to a step's name.
func withNotes(name string, notes ...string) string {
	notes = slices.DeleteFunc(notes, func(note string) bool { return note == "" })
	if len(notes) == 0 {
		return name
	}
	return name + ": " + strings.Join(notes, "; ")
}
