package movestep

import (
	"strings"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Pending reports whether a check that does not pass merely awaits traffic or the migration's own
// work, as in every successful migration. The API calls that a warning or a failure, and records of
// every release do too, so the check's name and evidence decide.
//
// Work that never finishes cannot hide here: the migration is held in the end, and its failing
// checks are then problems.
func Pending(m *pb.Migration, g *pb.Gate) bool {
	evidence := g.GetEvidence()
	unmeasured := strings.HasPrefix(evidence, "too few ") || strings.HasSuffix(evidence, " yet")

	switch g.GetVerdict() {
	case pb.GateVerdict_GATE_VERDICT_WARN:
		if g.GetName() == "errors" && m.GetState() >= pb.MigrationState_MIGRATION_STATE_CUT_OVER {
			return false // the canary is over, so no traffic will settle it
		}
		return unmeasured || g.GetName() == "digest" // the fence compares the digests in any case
	case pb.GateVerdict_GATE_VERDICT_FAIL:
		stuck := m.GetHeld() != "" || strings.Contains(evidence, "; retrying the step ")
		return !stuck && (unmeasured || tracksWork(m, g))
	case pb.GateVerdict_GATE_VERDICT_PASS, pb.GateVerdict_GATE_VERDICT_UNSPECIFIED:
	}
	return false
}

// tracksWork reports whether a check fails until the migration has done some work.
func tracksWork(m *pb.Migration, g *pb.Gate) bool {
	switch g.GetName() {
	case "turn", "canary", "staged", "seed", "lag", "digest", "policy", "headroom":
		return true
	case "reverse-lag":
		// The source starts to follow a moment after each switch.
		return m.GetState() == pb.MigrationState_MIGRATION_STATE_RAMPING &&
			strings.HasSuffix(g.GetEvidence(), "is not following")
	default:
		return false
	}
}

// Failing reports whether a check blocks the migration and may need an operator.
func Failing(m *pb.Migration, g *pb.Gate) bool {
	return g.GetVerdict() == pb.GateVerdict_GATE_VERDICT_FAIL && !Pending(m, g)
}
