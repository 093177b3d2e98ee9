// Package moveview formats a migration's status, as one line or as a progress bar for each step.
// Start with [Line] and [Lines].
//
// fairlead migrate, fairlead cell evacuate and fairlead demo share it. It has no state and does no
// I/O or coloring, and it escapes all text from the server.
package moveview

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/migrate"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// State names a migration's state.
func State(s fairleadv1.MigrationState) string { return output.Enum(s, "MIGRATION_STATE_") }

// Phase names the phase of one class of a migration.
func Phase(p fairleadv1.LanePhase) string { return output.Enum(p, "LANE_PHASE_") }

// Class names a class.
func Class(c fairleadv1.Class) string { return output.Enum(c, "CLASS_") }

// Ended reports whether a migration is in a final state.
func Ended(m *fairleadv1.Migration) bool {
	switch m.GetState() { //nolint:exhaustive // every other state goes on
	case fairleadv1.MigrationState_MIGRATION_STATE_RELEASED,
		fairleadv1.MigrationState_MIGRATION_STATE_ABORTED, fairleadv1.MigrationState_MIGRATION_STATE_ROLLED_BACK:
		return true
	default:
		return false
	}
}

// Served reports whether the target cell serves every class of the tenant. Only a reverse changes
// that.
func Served(m *fairleadv1.Migration) bool {
	switch m.GetState() { //nolint:exhaustive // in every other state it is on its way, or back
	case fairleadv1.MigrationState_MIGRATION_STATE_CUT_OVER, fairleadv1.MigrationState_MIGRATION_STATE_DRAINING,
		fairleadv1.MigrationState_MIGRATION_STATE_RELEASED:
		return true
	default:
		return false
	}
}

// Copied formats how much of a tenant's data has been copied.
func Copied(g *fairleadv1.MigrationProgress) string {
	if g.GetJobsTotal() == 0 && g.GetBytesCopied() == 0 {
		return output.None
	}
	text := fmt.Sprintf("%d of %d jobs, %s", g.GetJobsCopied(), g.GetJobsTotal(),
		output.Bytes(g.GetBytesCopied()))
	if n := g.GetBytesPerSecond(); n > 0 {
		text += ", " + output.Bytes(n) + "/s"
	}
	if g.GetTimeLeft() != nil {
		text += ", " + output.ProtoDuration(g.GetTimeLeft()) + " left"
	}
	return text
}

// Lag formats how far the cell that does not serve the tenant is behind. An unmeasured lag is shown
// as missing, not as 0.
func Lag(m *fairleadv1.Migration) string {
	g := m.GetProgress()
	if g.GetLagTime() == nil {
		return output.None
	}
	return fmt.Sprintf("%s, %s, %s", display.Plural(int(g.GetLagRecords()), "change"),
		output.Bytes(g.GetLagBytes()), output.ProtoDuration(g.GetLagTime()))
}

// Line formats a migration's status in one line.
func Line(m *fairleadv1.Migration) string {
	parts := []string{State(m.GetState())}
	for _, l := range m.GetLanes() {
		p := l.GetPhase()
		if p == fairleadv1.LanePhase_LANE_PHASE_AT_SOURCE || p == fairleadv1.LanePhase_LANE_PHASE_UNSPECIFIED {
			continue
		}
		part := Class(l.GetClass()) + " " + Phase(p)
		if l.GetPause().AsDuration() > 0 {
			part += " (paused for " + output.ProtoDuration(l.GetPause()) + ")"
		}
		parts = append(parts, part)
	}
	if m.GetAttempt() > 1 {
		parts = append(parts, fmt.Sprintf("attempt %d", m.GetAttempt()))
	}
	text := strings.Join(parts, ", ")
	if c := Copied(m.GetProgress()); c != output.None &&
		m.GetState() < fairleadv1.MigrationState_MIGRATION_STATE_RAMPING {
		text += "; copied " + c
	}
	if m.GetHeld() != "" {
		text += "; held: " + output.Safe(m.GetHeld())
	}
	return text
}

// Blocked returns the failing gates with their evidence, and separately only their names, which
// callers use to detect a change. Both are empty if no gate fails.
func Blocked(m *fairleadv1.Migration) (text, names string) {
	var all, of []string
	for _, g := range m.GetGates() {
		if g.GetVerdict() == fairleadv1.GateVerdict_GATE_VERDICT_FAIL {
			all, of = append(all, output.Safe(g.GetName()+": "+g.GetEvidence())), append(of, g.GetName())
		}
	}
	return strings.Join(all, "; "), strings.Join(of, " ")
}

// Waiting returns [Line], followed by what the migration is waiting for.
func Waiting(m *fairleadv1.Migration) string {
	if text := waitReason(m); text != "" {
		return Line(m) + "; " + text
	}
	return Line(m)
}

// waitReason returns the failing gates, or else the step that is taking time. It is empty for a
// held migration, which already has its reason.
func waitReason(m *fairleadv1.Migration) string {
	if Ended(m) || m.GetHeld() != "" {
		return ""
	}
	if text, _ := Blocked(m); text != "" {
		return "failing check " + text
	}
	timed := m.GetState() == fairleadv1.MigrationState_MIGRATION_STATE_READY ||
		slices.ContainsFunc(m.GetLanes(), func(l *fairleadv1.MigrationLane) bool {
			return l.GetPhase() == fairleadv1.LanePhase_LANE_PHASE_OBSERVING
		})
	if !timed || m.GetNextStep() == "" {
		return ""
	}
	reason := []string{"step: " + m.GetNextStep()}
	for _, g := range m.GetGates() {
		if g.GetName() == migrate.GateGrants {
			reason = append(reason, g.GetEvidence())
		}
	}
	return output.Safe(strings.Join(reason, "; "))
}

// Change returns a key that changes whenever a migration should be reported immediately. Without a
// terminal, other changes are reported only occasionally.
func Change(m *fairleadv1.Migration) string {
	parts := []string{m.GetState().String(), strconv.FormatUint(uint64(m.GetAttempt()), 10), m.GetHeld()}
	for _, l := range m.GetLanes() {
		parts = append(parts, l.GetPhase().String())
	}
	return strings.Join(parts, " ")
}

// Step is one step of a migration as it is drawn.
type Step struct {
	Name  string
	Share float64 // 0 to 1
	Note  string  // human-readable and escaped
}

// Steps returns the steps of a migration with their progress at now.
func Steps(now time.Time, m *fairleadv1.Migration) []Step {
	at := m.GetState()
	switch at { //nolint:exhaustive // every other state is of the way there
	case fairleadv1.MigrationState_MIGRATION_STATE_ABORTING, fairleadv1.MigrationState_MIGRATION_STATE_ABORTED:
		return []Step{{"abort", reached(at, fairleadv1.MigrationState_MIGRATION_STATE_ABORTED), ""}}
	case fairleadv1.MigrationState_MIGRATION_STATE_REVERSING,
		fairleadv1.MigrationState_MIGRATION_STATE_ROLLED_BACK:
		return append(laneSteps(m, true), Step{
			"clean up", reached(at, fairleadv1.MigrationState_MIGRATION_STATE_ROLLED_BACK), "",
		})
	}
	steps := []Step{
		{"prepare", reached(at, fairleadv1.MigrationState_MIGRATION_STATE_SEEDING), ""},
		{"copy", reached(at, fairleadv1.MigrationState_MIGRATION_STATE_CATCHING_UP), ""},
		{"catch up", reached(at, fairleadv1.MigrationState_MIGRATION_STATE_SHADOWING), ""},
		{"compare", reached(at, fairleadv1.MigrationState_MIGRATION_STATE_READY), ""},
		{"wait", reached(at, fairleadv1.MigrationState_MIGRATION_STATE_RAMPING), ""},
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
func reached(at, goal fairleadv1.MigrationState) float64 {
	if at >= goal {
		return 1
	}
	return 0
}

// running fills in the progress of the current step.
func running(s *Step, m *fairleadv1.Migration) {
	g := m.GetProgress()
	switch m.GetState() { //nolint:exhaustive // the other states have steps of their own
	case fairleadv1.MigrationState_MIGRATION_STATE_DECLARED,
		fairleadv1.MigrationState_MIGRATION_STATE_ADMITTED, fairleadv1.MigrationState_MIGRATION_STATE_PROVISIONED:
		s.Share = float64(m.GetState()) / float64(fairleadv1.MigrationState_MIGRATION_STATE_SEEDING)
		s.Note = State(m.GetState())
	case fairleadv1.MigrationState_MIGRATION_STATE_SEEDING:
		if total := g.GetJobsTotal(); total > 0 {
			s.Share = share(float64(g.GetJobsCopied()) / float64(total))
		}
		s.Note = Copied(g)
	case fairleadv1.MigrationState_MIGRATION_STATE_CATCHING_UP:
		if total := g.GetJobsTotal(); total > 0 {
			s.Share = share(1 - float64(g.GetLagRecords())/float64(total))
		}
		s.Note = Lag(m)
	}
}

// share clamps x to the range 0 to 1.
func share(x float64) float64 { return min(1, max(0, x)) }

// laneSteps returns one step per class, in order: its switch, or its rollback if back is set.
func laneSteps(m *fairleadv1.Migration, back bool) []Step {
	const fencing, committed, observing = 0.25, 0.5, 0.75
	verb := "switch "
	if back {
		verb = "roll back "
	}
	steps := make([]Step, 0, len(m.GetLanes()))
	for _, l := range m.GetLanes() {
		s := Step{Name: verb + Class(l.GetClass())}
		switch l.GetPhase() {
		case fairleadv1.LanePhase_LANE_PHASE_FENCING, fairleadv1.LanePhase_LANE_PHASE_REVERSE_FENCING:
			s.Share, s.Note = fencing, "fenced"
		case fairleadv1.LanePhase_LANE_PHASE_COMMITTED, fairleadv1.LanePhase_LANE_PHASE_REVERSE_COMMITTED:
			s.Share, s.Note = committed, "assigned to "+output.Safe(l.GetOwner())
		case fairleadv1.LanePhase_LANE_PHASE_OBSERVING:
			s.Share, s.Note = observing, "served by "+output.Safe(l.GetOwner())+", monitoring"
		case fairleadv1.LanePhase_LANE_PHASE_MOVED, fairleadv1.LanePhase_LANE_PHASE_RETURNED:
			s.Share, s.Note = 1, "served by "+output.Safe(l.GetOwner())
		case fairleadv1.LanePhase_LANE_PHASE_AT_SOURCE, fairleadv1.LanePhase_LANE_PHASE_UNSPECIFIED:
		}
		if back { // a class that was never switched needs no rollback
			switch l.GetPhase() { //nolint:exhaustive // every other phase is as above
			case fairleadv1.LanePhase_LANE_PHASE_MOVED, fairleadv1.LanePhase_LANE_PHASE_OBSERVING,
				fairleadv1.LanePhase_LANE_PHASE_COMMITTED:
				s.Share = 0
			case fairleadv1.LanePhase_LANE_PHASE_AT_SOURCE:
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
func lastStep(now time.Time, m *fairleadv1.Migration) Step {
	const draining = 0.5
	s := Step{Name: "release"}
	switch m.GetState() { //nolint:exhaustive // not yet
	case fairleadv1.MigrationState_MIGRATION_STATE_CUT_OVER:
		s.Note = "can be reversed"
		if w := m.GetOptions().GetRollbackWindow().AsDuration(); w > 0 && m.GetEnterTime() != nil {
			s.Note += " for " + output.Duration(max(0, w-now.Sub(m.GetEnterTime().AsTime())))
		}
	case fairleadv1.MigrationState_MIGRATION_STATE_DRAINING:
		s.Share, s.Note = draining, output.Safe(m.GetSource())+" is wiped"
	case fairleadv1.MigrationState_MIGRATION_STATE_RELEASED:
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
func Lines(now time.Time, m *fairleadv1.Migration) []string {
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
