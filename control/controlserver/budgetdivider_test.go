package controlserver

import (
	"context"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// ShareBudgets accepts any shares and reports no usage.
func (*fakeAgents) ShareBudgets(
	_ context.Context, req *pb.ShareBudgetsRequest,
) (*pb.ShareBudgetsResponse, error) {
	resp := &pb.ShareBudgetsResponse{Restores: req.GetRestores(), Version: req.GetVersion()}
	for _, share := range req.GetShares() {
		resp.Uses = append(resp.Uses, &pb.BudgetUse{Id: share.GetId()})
	}
	return resp, nil
}
