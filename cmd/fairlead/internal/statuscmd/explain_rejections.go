package statuscmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// addRejections counts a tenant's rejected submissions. They are never late, and the health summary
// reports only large numbers of them, so a tenant that cannot submit would seem to be well.
func (e *explainer) addRejections(m *pb.GetTenantMeasuresResponse) {
	var count int64
	reasons := map[string]bool{}
	for _, l := range m.GetLanes() {
		for reason, n := range l.GetTotal().GetRefused() {
			count += n
			reasons[reason] = true
		}
	}

	isReported := func(p problemLine) bool { return p.kind == problem.Rejections }
	if count == 0 || slices.ContainsFunc(e.Problems, isReported) {
		return
	}

	e.addProblem(&pb.Problem{
		Kind: problem.Rejections, Severity: problem.Warning,
		Summary: fmt.Sprintf("%s of %s %s rejected in the last 5 minutes (%s).",
			display.Count(count, "submission", "submissions"), m.GetTenant(),
			problem.Verb(count, "was", "were"), strings.Join(slices.Sorted(maps.Keys(reasons)), ", ")),
		Command: display.Command("usage", m.GetTenant()),
	})
}
