package statuscmd

import (
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// strangerWarnings describes the first few tenants that were moved into another's dedicated cell.
func strangerWarnings(findings []*pb.PlacementFinding) (warnings []string) {
	const shownMax = 3

	_, strangers := problem.SplitFindings(problem.MergeFindings(findings))
	for _, f := range strangers[:min(len(strangers), shownMax)] {
		warnings = append(warnings, problem.WarningText(f))
	}
	if len(strangers) > shownMax {
		warnings = append(warnings, "There are more strangers (see fairlead placement check).")
	}
	return warnings
}
