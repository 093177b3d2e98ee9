package console

import (
	"cmp"
	"context"
	"slices"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

type agentRow struct {
	Name, Role, Cell, State string
	Tone                    tone
}

// agentRows lists the agents, those in trouble first. The health summary decides which are dead,
// because gossip is only a hint and forgets them.
func agentRows(ctx context.Context, v *visit, h *pb.Health) (rows []agentRow, _ error) {
	list, err := api(v, rpc.NewClusterServiceClient).ListMembers(ctx, &pb.ListMembersRequest{})
	for _, m := range list.GetMembers() {
		r := agentRow{m.GetName(), enum(m.GetRole(), "AGENT_ROLE_"), m.GetCell(), m.GetState(), ""}
		r.Tone = map[string]tone{"alive": toneGood, "suspect": toneWarn, "dead": toneBad}[r.State]
		rows = append(rows, r)
	}
	for _, x := range h.GetProblems() {
		if x.GetKind() != pb.ProblemKind_PROBLEM_KIND_DEAD_AGENTS {
			continue
		}
		for _, s := range x.GetSubjects() {
			i := slices.IndexFunc(rows, func(r agentRow) bool { return r.Name == s.GetAgent() })
			if i < 0 {
				i, rows = len(rows), append(rows, agentRow{Name: s.GetAgent(), Cell: s.GetCell()})
			}
			rows[i].State, rows[i].Tone = "dead", toneBad
		}
	}
	order := []tone{toneBad, toneWarn, "", toneGood}
	slices.SortFunc(rows, func(a, b agentRow) int {
		return cmp.Or(slices.Index(order, a.Tone)-slices.Index(order, b.Tone),
			cmp.Compare(a.Name, b.Name))
	})
	return rows, err
}
