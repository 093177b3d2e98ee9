package problem

import (
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// separateFindingsMax is how many tenants with the same problem are still listed one by one.
const separateFindingsMax = 3

// MergeFindings prepares a placement check's findings for display. Where many tenants of a cell have
// the same kind of problem, it keeps the first finding, whose tenant becomes "acme and 991 more".
func MergeFindings(all []*pb.PlacementFinding) (merged []*pb.PlacementFinding) {
	keyOf := func(f *pb.PlacementFinding) [3]string {
		return [...]string{f.GetKind(), f.GetLost(), f.GetCell()}
	}
	alike := map[[3]string][]*pb.PlacementFinding{}
	for _, f := range all {
		if f.GetTenant() != "" {
			alike[keyOf(f)] = append(alike[keyOf(f)], f)
		}
	}

	for _, f := range all {
		switch group := alike[keyOf(f)]; {
		case f.GetTenant() == "" || len(group) <= separateFindingsMax:
			merged = append(merged, f)
		case f == group[0]:
			merged = append(merged, &pb.PlacementFinding{
				Kind: f.GetKind(), Lost: f.GetLost(), Cell: f.GetCell(), Text: f.GetText(),
				Tenant: f.GetTenant() + " and " + display.Number(int64(len(group)-1)) + " more",
			})
		}
	}
	return merged
}
