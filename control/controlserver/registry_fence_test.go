package controlserver

import (
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// expectOrder registers east-a without a log, and checks the order that it receives.
func (c *cluster) expectOrder(when, incarnation string, want pb.AgentOrder) *pb.RegisterResponse {
	c.t.Helper()
	req := &pb.RegisterRequest{Incarnation: &incarnation}
	resp := c.registerCell("east-a", "east", "east-a", req)
	if resp.GetOrder() != want {
		c.t.Errorf("%s: incarnation %q gets %v, want %v", when, incarnation, resp.GetOrder(), want)
	}
	return resp
}

// expectWaitForCell checks that an empty agent keeps or regains the identity of an initial voter,
// and that it may not vote. After a restore, a cell without a record may still have a log.
func (c *cluster) expectWaitForCell(when string) {
	c.t.Helper()
	c.expectOrder(when, "earlier", pb.AgentOrder_AGENT_ORDER_FORM)
	if c.expectOrder(when, "", pb.AgentOrder_AGENT_ORDER_UNSPECIFIED).GetRaftBarred() == "" {
		c.t.Errorf("%s: an agent without a log may vote", when)
	}
}

func TestEmptyAgentRejoinsOnlyACellThatExists(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		for _, life := range []string{"first cell", "second cell of that name"} {
			c.expectWaitForCell(life + ", before its creation")

			east := c.openCell("east", 100, nil)
			c.expectOrder(life+", after a lost disk", "", pb.AgentOrder_AGENT_ORDER_REJOIN)
			c.expectOrder(life+", while it rejoins", "new", pb.AgentOrder_AGENT_ORDER_UNSPECIFIED)

			c.registerAll()
			_, err := c.CellService().DeleteCell(c.ctx, &pb.DeleteCellRequest{Name: "east"})
			if err != nil {
				t.Fatal(err)
			}
			east.set(func() { east.voters = nil })
		}
	})
}

func TestAgentOfAFormingCellMayVote(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		_, err := c.CellService().CreateCell(c.ctx, &pb.CreateCellRequest{Name: "east", Replicas: 3})
		if err != nil {
			t.Fatal(err)
		}
		resp := c.expectOrder("while the cell forms", "", pb.AgentOrder_AGENT_ORDER_UNSPECIFIED)
		if why := resp.GetRaftBarred(); why != "" {
			t.Errorf("an initial voter is barred: %s", why)
		}
	})
}
