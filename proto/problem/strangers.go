package problem

import pb "github.com/fairlead/fairlead/proto/fairlead/v1"

// Stranger names the placement finding and the migration gate that warn of a tenant in another
// tenant's dedicated cell.
const Stranger = "stranger"

// SplitFindings separates a placement check's problems from its warnings, which do not fail it.
func SplitFindings(all []*pb.PlacementFinding) (problems, warnings []*pb.PlacementFinding) {
	for _, f := range all {
		if f.GetKind() == Stranger {
			warnings = append(warnings, f)
		} else {
			problems = append(problems, f)
		}
	}
	return problems, warnings
}

// WarningText words a warning of [SplitFindings]. It has no period, because it ends with a command.
func WarningText(f *pb.PlacementFinding) string {
	return "Warning: stranger in a dedicated cell: " + f.GetTenant() + ". " + f.GetText()
}
