package problem

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file words the state of cells, so that commands and the console show the same.

// PhaseText names a cell's phase, or says that it is being evacuated.
func PhaseText(c *pb.Cell) string {
	phase := strings.ToLower(strings.TrimPrefix(c.GetPhase().String(), "CELL_PHASE_"))
	e := c.GetEvacuation()
	if e == nil {
		return phase
	}

	progress := "evacuating"
	if e.GetTenantsLeft() == 0 {
		progress = "evacuated"
	}
	if c.GetPhase() == pb.CellPhase_CELL_PHASE_CORDONED { // every evacuation implies it
		return progress
	}
	return phase + "," + progress
}

// MissingAgentsText says that a forming cell lacks agents, and what to do. It is empty otherwise.
func MissingAgentsText(c *pb.Cell) string {
	switch {
	case c.GetMissingAgents() == 0:
		return ""
	case c.GetReplicas() == 1:
		return c.GetName() + " lacks its agent, and opens once that runs."
	}

	text := fmt.Sprintf("%s lacks %d of its %d agents, and opens once they run.",
		c.GetName(), c.GetMissingAgents(), c.GetReplicas())
	if c.GetTenants() > 0 { // it is being rebuilt, and cannot be deleted
		return text
	}
	return text + " For a cell of one replica, run " + display.Command("cell delete", c.GetName()) +
		", and create it again with --replicas 1."
}

// EvacuationText describes the progress of an evacuation. It is empty for nil.
func EvacuationText(e *pb.Evacuation) string {
	if e == nil {
		return ""
	}

	text := display.Count(e.GetTenantsMoved(), "tenant", "tenants") + " moved, " +
		display.Number(e.GetTenantsHeld()) + " held, " + display.Number(e.GetTenantsLeft()) + " left"
	if n := e.GetTenantsUnplaceable(); n > 0 {
		text += " (" + display.Number(n) + " that no other cell can take)"
	}

	switch left := e.GetTenantsLeft(); {
	case left == 0 && e.GetMigrations() == 0:
		return text + "; the cell can be deleted"
	case left == 0:
		return text + "; rollback copies remain"
	case left <= e.GetTenantsHeld()+e.GetTenantsUnplaceable():
		return text + "; waiting for an operator"
	case e.GetTimeLeft().AsDuration() > 0 && !HasPausedMove(e):
		return text + "; about " + display.Duration(e.GetTimeLeft().AsDuration()) + " remaining"
	default:
		return text
	}
}

// HasPausedMove reports whether a paused move is among an evacuation's obstacles. The time left
// then depends on the operator.
func HasPausedMove(e *pb.Evacuation) bool {
	return slices.ContainsFunc(e.GetObstacles(), func(o *pb.EvacuationObstacle) bool {
		return o.GetKind() == "paused"
	})
}

// JobRates formats the jobs a second, now and in the busiest hour. An unknown rate is empty.
func JobRates(t *pb.Traffic) (now, peak string) {
	if t == nil {
		return "", ""
	}
	return JobRate(t.JobsPerSecond), JobRate(t.JobsPerSecondPeak)
}

// JobRate formats a number of jobs a second. It is empty for nil, and "0" only for no jobs at all.
func JobRate(rate *float64) string {
	switch {
	case rate == nil:
		return ""
	case *rate > 0 && *rate < 0.01:
		return "<0.01"
	default:
		return amount(*rate)
	}
}
