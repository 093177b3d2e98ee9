package statuscmd

import (
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// unservedTenants returns an error if an overview, which may be nil, reports tenants that no cell
// serves. If only names a cell, the tenants of other cells do not count.
func unservedTenants(o *pb.GetOverviewResponse, only string) error {
	for _, p := range o.GetHealth().GetProblems() {
		// The problem of a cell that does not respond counts no tenants.
		unserved := p.GetKind() == problem.CellDown && p.GetTenants() > 0
		if unserved && (only == "" || only == problem.Subject(p).GetCell()) {
			return failure.New(failure.Unreachable, output.Safe(strings.TrimSuffix(p.GetSummary(), "."))).
				Fix("continue with: " + output.Safe(p.GetCommand()))
		}
	}
	return nil
}
