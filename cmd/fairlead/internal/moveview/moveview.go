// Package moveview formats a migration's status, as one line or step by step. Start with [Line],
// [Lines] and [Log].
//
// fairlead migrate, fairlead cell evacuate and fairlead demo share it. It has no state and does no
// I/O or coloring, and it escapes all text from the server.
package moveview

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/movestep"
)

// State names a migration's state.
func State(s pb.MigrationState) string { return output.Enum(s, "MIGRATION_STATE_") }

// Phase names the phase of one class of a migration.
func Phase(p pb.LanePhase) string { return output.Enum(p, "LANE_PHASE_") }

// Class names a class.
func Class(c pb.Class) string { return output.Enum(c, "CLASS_") }

// Ended reports whether a migration is in a final state.
func Ended(m *pb.Migration) bool {
	switch m.GetState() { //nolint:exhaustive // the other states are not final
	case pb.MigrationState_MIGRATION_STATE_RELEASED,
		pb.MigrationState_MIGRATION_STATE_ABORTED, pb.MigrationState_MIGRATION_STATE_ROLLED_BACK:
		return true
	default:
		return false
	}
}

// Served reports whether the target cell serves every class of the tenant. Only a reverse changes
// that.
func Served(m *pb.Migration) bool {
	switch m.GetState() { //nolint:exhaustive // in the other states, the source may serve
	case pb.MigrationState_MIGRATION_STATE_CUT_OVER, pb.MigrationState_MIGRATION_STATE_DRAINING,
		pb.MigrationState_MIGRATION_STATE_RELEASED:
		return true
	default:
		return false
	}
}

// Copied formats how much of a tenant's data has been copied.
func Copied(g *pb.MigrationProgress) string {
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
func Lag(m *pb.Migration) string {
	g := m.GetProgress()
	if g.GetLagTime() == nil {
		return output.None
	}
	return fmt.Sprintf("%s, %s, %s", display.Plural(int(g.GetLagRecords()), "change"),
		output.Bytes(g.GetLagBytes()), output.ProtoDuration(g.GetLagTime()))
}

// Line formats a migration's status in one line.
func Line(m *pb.Migration) string {
	if m.GetState() == pb.MigrationState_MIGRATION_STATE_DRAINING && m.GetHeld() == "" {
		// The state's name could be mistaken for the drain of a fenced class.
		return "draining: deleting the old copy from " + output.Safe(m.GetSource())
	}

	parts := []string{State(m.GetState())}
	for _, l := range m.GetLanes() {
		p := l.GetPhase()
		if p == pb.LanePhase_LANE_PHASE_AT_SOURCE || p == pb.LanePhase_LANE_PHASE_UNSPECIFIED {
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
		m.GetState() < pb.MigrationState_MIGRATION_STATE_RAMPING {
		text += "; copied " + c
	}
	if m.GetHeld() != "" {
		text += "; held: " + output.Safe(m.GetHeld())
	}
	return text
}

// Gates returns the gates to display. They are not evaluated during a hold for an unreachable cell,
// so those that passed before it are left out.
func Gates(m *pb.Migration) []*pb.Gate {
	outdated := migrate.HoldKindOf(m.GetHeld()) == migrate.HoldUnreachable
	return slices.DeleteFunc(slices.Clone(m.GetGates()), func(g *pb.Gate) bool {
		return outdated && g.GetVerdict() == pb.GateVerdict_GATE_VERDICT_PASS
	})
}

// Blocked returns the failing gates with their evidence, and separately only their names, which
// callers use to detect a change. Gates that are merely pending do not count.
func Blocked(m *pb.Migration) (text, names string) {
	var all, of []string
	for _, g := range m.GetGates() {
		if movestep.Failing(m, g) {
			all, of = append(all, output.Safe(g.GetName()+": "+g.GetEvidence())), append(of, g.GetName())
		}
	}
	return strings.Join(all, "; "), strings.Join(of, " ")
}

// Waiting returns [Line], followed by what the migration is waiting for.
func Waiting(m *pb.Migration) string {
	if text := waitReason(m, m.GetNextStep()); text != "" {
		return Line(m) + "; " + text
	}
	return Line(m)
}

// delay returns the reason for a hold, or else what the migration is waiting for.
func delay(m *pb.Migration, nextStep string) string {
	if m.GetHeld() != "" {
		return "held: " + output.Safe(m.GetHeld())
	}
	return waitReason(m, nextStep)
}

// waitReason returns the failing gates, or else the work or the observation that is taking time. It
// is empty for a held migration, which already has its reason. nextStep may be empty.
func waitReason(m *pb.Migration, nextStep string) string {
	if Ended(m) || m.GetHeld() != "" {
		return ""
	}
	if text, _ := Blocked(m); text != "" {
		return "failing check " + text
	}

	timed := m.GetState() == pb.MigrationState_MIGRATION_STATE_READY || observing(m)
	var reasons []string
	if (timed || awaitsOperator(m)) && nextStep != "" {
		reasons = append(reasons, nextStep)
	}
	for _, g := range m.GetGates() {
		// The copy has its own progress.
		pending := g.GetVerdict() == pb.GateVerdict_GATE_VERDICT_FAIL && g.GetName() != migrate.GateSeed
		if pending || (timed && g.GetName() == migrate.GateGrants) {
			reasons = append(reasons, g.GetEvidence())
		}
	}
	if len(reasons) == 0 {
		return ""
	}
	return output.Safe(strings.Join(reasons, "; "))
}

// observing reports whether a class is being monitored at the target.
func observing(m *pb.Migration) bool {
	return slices.ContainsFunc(m.GetLanes(), func(l *pb.MigrationLane) bool {
		return l.GetPhase() == pb.LanePhase_LANE_PHASE_OBSERVING
	})
}

// awaitsOperator reports whether an operator decides when the next class switches.
func awaitsOperator(m *pb.Migration) bool {
	return m.GetOptions().GetManual() && m.GetState() == pb.MigrationState_MIGRATION_STATE_RAMPING
}

// changeKey changes whenever a migration should be reported immediately. Without a
// terminal, other changes are reported only occasionally.
func changeKey(m *pb.Migration) string {
	parts := []string{m.GetState().String(), strconv.FormatUint(uint64(m.GetAttempt()), 10), m.GetHeld()}
	for _, l := range m.GetLanes() {
		parts = append(parts, l.GetPhase().String())
	}
	return strings.Join(parts, " ")
}
